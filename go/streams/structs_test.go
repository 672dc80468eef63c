//go:build cgo

package streams

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/wellhead-io/wellhead/go/kafka"
)

type audit struct{ CreatedAt time.Time }

type stop struct {
	ZipCode string
	SeenAt  *time.Time
	Labels  map[string]int
}

type parcel struct {
	audit
	ParcelID   string
	HTTPStatus uint16
	UserIDs    []int64
	LastAt     time.Time
	NeverAt    time.Time
	Weight     float64 `json:"kg"`
	Serial     int64   `json:",string"`
	LastStop   stop
	Stops      []stop
	ByDepot    map[string]audit
	Sender     netip.Addr
	Photo      []byte
	Returned   *parcel
	Cached     bool `json:"-"`
}

func TestStructsRoundTrip(t *testing.T) {
	want := "created_at parcel_id http_status user_ids last_at never_at kg serial last_stop " +
		"stops by_depot sender photo returned"
	if got := strings.Join(names(FieldsOf[parcel]()), " "); got != want {
		t.Fatal(got)
	}
	at := time.UnixMilli(1_700_000_000_123).UTC()
	sent := parcel{
		audit: audit{at}, ParcelID: "p", HTTPStatus: 200, UserIDs: []int64{1<<62 + 1}, LastAt: at,
		Weight: 1.5, Serial: 7, LastStop: stop{"0150", &at, map[string]int{"KeptAsIs": 1}},
		Stops: []stop{{SeenAt: &at, Labels: map[string]int{}}, {}}, Photo: []byte{0xff},
		ByDepot: map[string]audit{"OsloEast": {at}}, Sender: netip.IPv6Loopback(),
		Returned: &parcel{LastAt: at},
	}
	b := New("parcels")
	table := b.Table("in", FieldsOf[parcel](), Key("parcel_id"), Strict())
	table.To("out")
	d := driverOf(t, b)
	value, err := Marshal(sent)
	must(t, err)
	must(t, d.Pipe("in", []byte("p"), value, at))

	queried, err := GetAs[parcel](d, table, "p")
	must(t, err)
	record, err := d.Read("out")
	must(t, err)
	var consumed parcel
	must(t, Unmarshal(record.Value, &consumed))
	for _, got := range []parcel{*queried, consumed} {
		if !reflect.DeepEqual(got, sent) {
			t.Errorf("got %+v\nwant %+v", got, sent)
		}
	}
}

func TestNestedStructsTakeTheDeclaredNames(t *testing.T) {
	b := New("nested")
	columns := Fields{{"a", Struct(FieldsOf[audit]())}, {"b", Struct(Schema{"CreatedAt": Timestamp})}}
	b.Stream("in", Schema{"n": Int}).MapBatch("f", columns, func(*Batch) (*Batch, error) {
		values := []any{audit{time.UnixMilli(5)}}
		return NewBatch().AddNested("a", values).AddNested("b", values), nil
	}).To("out")
	d := driverOf(t, b)
	feed(t, d, "in", `{"n":1}`)
	wantWritten(t, d, "out", `{"a":{"created_at":5},"b":{"CreatedAt":5}}@0`)
}

func TestNoFieldIsLeftZeroSilently(t *testing.T) {
	type row struct {
		Totl     int
		LastAt   time.Time
		Optional int `json:",omitzero"`
		Doc      json.RawMessage
	}
	problems := []string{"row.Totl has no column totl", "row.LastAt cannot hold null"}
	err := Unmarshal([]byte(`{"total":1,"last_at":null,"doc":null}`), &row{})
	wantText(t, err, ": "+strings.Join(problems, ", ")+": ")
	wantCode(t, Unmarshal([]byte(`{"totl":`), &row{}), kafka.ErrInvalidArg)
	wantCode(t, Unmarshal([]byte(`{}`), nil), kafka.ErrInvalidArg)

	b := New("unset")
	columns := Schema{"id": String, "total": Int, "last_at": Timestamp, "doc": JSON}
	table := b.Table("in", columns, Key("id"))
	d := driverOf(t, b)
	feed(t, d, "in", `a={"total":1}`)
	_, err = GetAs[row](d, table, "a")
	wantText(t, err, problems...)
	_, err = RowsAs[row](tableOf(t, d, table))
	wantText(t, err, problems...)
}

func TestAnOmittedZeroIsReadAsZero(t *testing.T) {
	type line struct {
		Note string `json:",omitzero"`
	}
	type order struct {
		Discount int       `json:"off,omitempty"`
		Refunded bool      `json:",omitempty"`
		Serial   int64     `json:",omitempty,string"`
		First    line      `json:",omitzero"`
		Tip      *float64  `json:",omitempty"`
		PaidAt   time.Time `json:",omitzero"`
		Lines    []line    `json:",omitempty"`
	}
	b := New("zeros")
	columns := append(FieldsOf[order](), Field{"by_shop", Map(String, Struct(FieldsOf[line]()))})
	b.Stream("in", columns, Strict()).To("out")
	d := driverOf(t, b)
	value, err := Marshal(order{Lines: []line{{}}})
	must(t, err)
	feed(t, d, "in", string(value), `{"off":null,"by_shop":{"a":{}}}`)
	zeros := `"refunded":false,"serial":"0","first":{"note":""},"tip":null,"paid_at":null`
	wantWritten(t, d, "out",
		`{"off":0,`+zeros+`,"lines":[{"note":""}],"by_shop":null}@0`,
		`{"off":null,`+zeros+`,"lines":null,"by_shop":{"a":{"note":""}}}@0`)
}

func TestAJoinOptionWithoutEffectIsRejected(t *testing.T) {
	for want, option := range map[string]JoinOption{
		"within, before and after have no effect": Within(time.Second),
		"grace has no effect":                     Grace(time.Second),
	} {
		b, columns := New("unused"), Schema{"k": String, "n": Int}
		b.Table("l", columns, Key("k")).Join(b.Table("r", columns, Key("k")), option).To("out")
		_, err := b.Plan()
		wantText(t, err, want)
	}
}

func TestCatchUpReadsYourWrites(t *testing.T) {
	broker := testBroker(t)
	b := New("fresh")
	counts := b.Stream("in", Schema{"word": String}).GroupBy("word").Agg(Count("n"))
	app := started(t, b, broker, "")
	for n := range int64(10) {
		produce(t, broker, "in", `{"word":"a"}`)
		must(t, app.CatchUp(testContext(t)))
		if row, err := app.Get(counts, "a"); err != nil || row["n"] != n+1 {
			t.Error(n+1, row, err)
		}
	}
	must(t, app.Stop(testContext(t)))
	wantCode(t, app.CatchUp(testContext(t)), kafka.ErrState)
}
