package spelling

import "testing"

func TestDistance(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want int
	}{
		{"", "", 0},
		{"", "key", 3},
		{"price", "price", 0},
		{"price", "prise", 1},
		{"price", "pricee", 1},
		{"side", "sied", 2},
		{"kitten", "sitting", 3},
	} {
		if there, back := Distance(c.a, c.b), Distance(c.b, c.a); there != c.want || back != there {
			t.Errorf("%q and %q: %d, and %d back; want %d", c.a, c.b, there, back, c.want)
		}
	}
}
