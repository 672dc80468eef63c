//go:build cgo

package streams

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func keyedBids(b *Builder) *Stream {
	return b.Stream("bids", Fields{{"item", String}, {"price", Int}}).SelectKey("item")
}

func feedBids(t *testing.T, b *Builder) *TestDriver {
	d := driverOf(t, b)
	feed(t, d, "bids", `{"item":"a","price":2}@20`, `{"item":"a","price":1}@10`,
		`{"item":"b","price":1}@30`, `{"item":"a","price":4}@5000`)
	return d
}

func TestRanking(t *testing.T) {
	b := New("rank")
	bids := keyedBids(b)
	ranking := bids.Rank([]string{"item"}, Desc("price")).Column("place").TTL(time.Hour)
	two, one := ranking.Top(2), ranking.Top(1)
	tied := two.Rank(nil, Asc("price % 2")).Function(Rank).Top(1)
	windows := bids.AssignWindows(Tumble(time.Second)).
		Rank([]string{"window_start"}, Desc("price")).EmitFinal().Top(1).ToStream().ToTable()
	d := feedBids(t, b)
	wantRows(t, tableOf(t, d, two), []string{"item", "place", "price"}, "a,1,4", "a,2,2", "b,1,1")
	wantRows(t, tableOf(t, d, one), []string{"item", "price"}, "a,4", "b,1")
	wantRows(t, tableOf(t, d, tied), []string{"item"}, "a", "a")
	wantRows(t, tableOf(t, d, windows), []string{"price"}, "2")
}

func TestOverAndDeduplicate(t *testing.T) {
	b := New("over")
	bids := keyedBids(b).Filter("item = 'a'")
	over := bids.Over("item").Grace(time.Second)
	over.Rows(1).Agg(Sum("s", "price")).To("rows", Columns("s"))
	over.Range(time.Second).Agg(Sum("s", "price")).To("range", Columns("s"))
	over.RowNumber("n").Lag("p", "price", 1).Agg().Filter("n > 1").To("lag", Columns("p"))
	bids.Deduplicate(0, "item").To("first", Columns("price"))
	d := feedBids(t, b)
	must(t, d.AdvanceTime(time.UnixMilli(60_000)))
	wantWritten(t, d, "rows", `a={"s":1}@10`, `a={"s":3}@20`, `a={"s":6}@5000`)
	wantWritten(t, d, "range", `a={"s":1}@10`, `a={"s":3}@20`, `a={"s":4}@5000`)
	wantWritten(t, d, "lag", `a={"p":1}@20`, `a={"p":2}@5000`)
	wantWritten(t, d, "first", `a={"price":2}@20`)
}

func TestUnboundedJoinAndProcessingTime(t *testing.T) {
	b := New("join")
	bids := keyedBids(b)
	asks := b.Stream("asks", Fields{{"item", String}, {"ask", Int}}).SelectKey("item")
	bids.JoinUnbounded(asks, time.Hour).To("out", Columns("price", "ask"))
	left := bids.LeftJoinUnbounded(asks, 0).GroupBy("item").Agg(Count("n"))
	counts := bids.ProcessingTime().GroupBy("item").Window(Tumble(time.Second)).Agg(Count("n"))
	d := feedBids(t, b)
	feed(t, d, "asks", `{"item":"b","ask":3}@900000`)
	wantWritten(t, d, "out", `b={"price":1,"ask":3}@900000`)
	wantRows(t, tableOf(t, d, left), []string{"item", "n"}, "a,3", "b,1")
	wantRows(t, tableOf(t, d, counts), []string{"item", "n"}, "a,3", "b,1")
}

func TestRegisterFunction(t *testing.T) {
	b := New("udf")
	keyedBids(b)
	errNegative := errors.New("negative price")
	stars := func(args *Batch) (*Batch, error) {
		out := make([]string, args.Len())
		for i, n := range args.Int64s("arg0") {
			if n < 0 {
				return nil, errNegative
			}
			out[i] = strings.Repeat("*", int(n))
		}
		return NewBatch().AddStrings("stars", out, args.Valid("arg0")), nil
	}
	wantText(t, b.RegisterFunction("upper", []Type{Int}, String, stars), "upper")
	must(t, b.RegisterFunction("stars", []Type{Int}, String, stars))
	wantText(t, b.RegisterFunction("stars", []Type{Int}, String, stars), "already")
	_, err := b.SQL("CREATE STREAM starred AS SELECT stars(price) AS s FROM bids WHERE price <> 1")
	must(t, err)
	d := feedBids(t, b)
	wantWritten(t, d, "starred", `{"s":"**"}@20`, `{"s":"****"}@5000`)
	err = d.PipeString("bids", "", `{"price":-1}`, time.UnixMilli(0))
	if !errors.Is(err, errNegative) {
		t.Errorf("got %v, want the function's error", err)
	}
}
