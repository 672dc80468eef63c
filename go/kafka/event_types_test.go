//go:build cgo

package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"time"
)

type deposited struct{ Cents int }

type withdrawn struct{ Cents int }

func (withdrawn) EventType() string { return "account.withdrawn" }

type maskedText string

func (maskedText) MarshalText() ([]byte, error) { return []byte("***"), nil }

type richEvent struct {
	At      time.Time
	Amount  *big.Int
	Limits  map[int]string `json:",omitempty"`
	Version KeyVersion
	Any     any
	Secret  *maskedText
	Skipped int `json:"-"`
	hidden  int
}

func TestTypedEventsComeBackAndAreStoredOnce(t *testing.T) {
	ctx, store := t.Context(), testEventStore(t, testBroker(t).BootstrapServers())
	types, err := NewEventTypes[any](deposited{}, &withdrawn{})
	must(t, err)
	events := []TypedEvent{{Value: deposited{5}, ID: "1"}, {Value: withdrawn{5}}}
	first, err := store.AppendTyped(ctx, "ann", ExpectNew, events...)
	must(t, err)
	repeated, err := store.AppendTyped(ctx, "ann", ExpectNew, events...)
	must(t, err)
	_, err = store.AppendTyped(ctx, "ann", ExpectNew, TypedEvent{Value: withdrawn{5}, ID: "1"})
	wantCode(t, err, ErrDuplicateResource)

	history, err := store.Read(ctx, "ann")
	must(t, err)
	got, err := types.DecodeAll(history.Events)
	must(t, err)
	if !repeated.Equal(first) || !reflect.DeepEqual(got, []any{deposited{5}, &withdrawn{5}}) ||
		EventID(history.Events[0]) != "1" || EventType(history.Events[1]) != "account.withdrawn" {
		t.Fatal(got, history)
	}

	_, err = store.AppendTyped(ctx, "bob", ExpectNew, TypedEvent{Value: []byte("{}")},
		TypedEvent{Value: []byte("{}"), Type: "frozen"},
		TypedEvent{Value: []byte("text"), Type: "deposited"})
	must(t, err)
	history, err = store.Read(ctx, "bob")
	must(t, err)
	for i, cause := range []string{"no type", `"frozen" is not among`, "invalid character"} {
		_, err := types.Decode(history.Events[i])
		if !errors.Is(err, ErrValueDeserialization) || !strings.Contains(err.Error(), cause) {
			t.Fatal(cause, err)
		}
	}
	_, err = NewEventTypes[any](deposited{}, &deposited{})
	wantCode(t, err, ErrInvalidArg)
}

func TestLossyEventsAreRefused(t *testing.T) {
	ctx, store := t.Context(), testEventStore(t, testBroker(t).BootstrapServers())
	version, err := store.Append(ctx, "ann", ExpectNew, NewEvent{})
	must(t, err)
	faithful := richEvent{At: time.Now(), Amount: big.NewInt(0), Limits: map[int]string{},
		Version: version, Any: []any{"a", 1.5}}
	_, err = store.AppendTyped(ctx, "ann", ExpectAny, TypedEvent{Value: &faithful})
	must(t, err)

	secret := maskedText("abc")
	for cause, value := range map[string]any{
		"richEvent.Any would":  richEvent{Any: int64(1<<53 + 1)},
		"richEvent.Any.hidden": richEvent{Any: richEvent{hidden: 1}},
		"richEvent.Any[k]":     richEvent{Any: map[string]any{"k": maskedText("abc")}},
		"richEvent.Secret":     richEvent{Secret: &secret},
		"richEvent.Skipped":    richEvent{Skipped: 1},
		"richEvent.hidden":     richEvent{hidden: 1},
		"not a struct":         map[string]int{},
		"no name":              struct{}{},
		"is nil":               (*deposited)(nil),
	} {
		_, err := store.AppendTyped(ctx, "ann", ExpectAny, TypedEvent{Value: value})
		if !errors.Is(err, ErrValueSerialization) || !strings.Contains(err.Error(), cause) {
			t.Fatal(cause, err)
		}
	}
}

func TestJSONThatKeepsItsMeaningIsStored(t *testing.T) {
	type received struct {
		Body json.RawMessage
		Meta map[string]any
	}
	ctx, store := t.Context(), testEventStore(t, testBroker(t).BootstrapServers())
	for _, event := range []received{
		{},
		{Body: []byte(`{"paid": true, "to": "<a>", "n": 1.0e2}` + "\n")},
		{Meta: map[string]any{"attempt": 1, "ratio": float32(0.1), "none": []int(nil)}},
		{Meta: map[string]any{"tags": []string{"a"}, "at": time.Now(), "last": &deposited{5}}},
	} {
		_, err := store.AppendTyped(ctx, "ann", ExpectAny, TypedEvent{Value: event})
		must(t, err)
	}
}

func TestEventsHaveSnakeCaseNamesAndReadEarlierOnes(t *testing.T) {
	type line struct{ UnitPrice int }
	type placed struct {
		TotalCents int
		Lines      []line
		Tagged     int `json:"KeptAsIs"`
		ID         int `json:"id,omitempty"`
		MongoID    int `json:"_id"`
	}
	ctx, store := t.Context(), testEventStore(t, testBroker(t).BootstrapServers())
	event := placed{TotalCents: 5, Lines: []line{{2}}, Tagged: 3, MongoID: 4}
	released := []byte(`{"TotalCents":5,"Lines":[{"UnitPrice":2}],"KeptAsIs":3,"_id":4}`)
	_, err := store.AppendTyped(ctx, "ann", ExpectNew,
		TypedEvent{Value: event}, TypedEvent{Value: released, Type: "placed"})
	must(t, err)
	history, err := store.Read(ctx, "ann")
	must(t, err)
	want := `{"KeptAsIs":3,"_id":4,"lines":[{"unit_price":2}],"total_cents":5}`
	if got := string(history.Events[0].Value); got != want {
		t.Error(got)
	}
	types, err := NewEventTypes(placed{})
	must(t, err)
	got, err := types.DecodeAll(history.Events)
	if err != nil || !reflect.DeepEqual(got, []placed{event, event}) {
		t.Error(got, err)
	}
}

func TestEventStorePagesAndFollowers(t *testing.T) {
	ctx, store := t.Context(), testEventStore(t, testBroker(t).BootstrapServers())
	head, err := store.Append(ctx, "ann", ExpectNew,
		NewEvent{Value: []byte("a")}, NewEvent{Value: []byte("b")}, NewEvent{Value: []byte("c")})
	must(t, err)
	var pages []Page
	for page, err := range store.Pages(ctx, "ann", KeyVersion{}, 2) {
		must(t, err)
		pages = append(pages, page)
	}
	if len(pages) != 2 || len(pages[0].Events) != 2 || !pages[1].Version.Equal(head) {
		t.Fatal(pages)
	}
	_, err = store.Append(ctx, "ann", pages[0].Version, NewEvent{})
	wantCode(t, err, ErrVersionConflict)

	next := func(follower *Follower) Change {
		changes, err := follower.Poll(ctx, 1)
		must(t, err)
		return changes[0]
	}
	all, err := store.Follow("")
	must(t, err)
	first := next(all)
	all.Close()
	_, err = all.Poll(ctx, 1)
	wantCode(t, err, ErrState)
	all, err = store.Follow(all.Position())
	must(t, err)
	defer all.Close()
	ann, err := store.FollowKey("ann", pages[0].Version.String())
	must(t, err)
	defer ann.Close()
	values := string(first.Value) + string(next(all).Value) + string(next(ann).Value)
	if values != "abc" || string(first.Key) != "ann" || first.Erased {
		t.Fatal(values, first)
	}

	short, cancel := context.WithTimeout(ctx, time.Millisecond)
	defer cancel()
	if _, err = ann.Poll(short, 1); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
	erasure, err := store.Erase(ctx, "ann")
	must(t, err)
	if notice := next(ann); !erasure.Existed || !notice.Erased || string(notice.Key) != "ann" {
		t.Fatal(erasure, notice)
	}
	_, err = store.Append(ctx, "ann", head, NewEvent{})
	wantCode(t, err, ErrVersionConflict)
	_, err = store.ReadPage(ctx, "ann", head, 1)
	wantCode(t, err, ErrStaleVersion)
}
