//go:build cgo

package kafka

import (
	"testing"
	"time"
)

func TestALongLivedTokenIsNotRefreshedAtOnce(t *testing.T) {
	for _, years := range []int{1, 100, 7000} {
		var refresher tokenRefresher
		refresher.scheduleRefresh(time.Now().AddDate(years, 0, 0))
		if next, isDue := refresher.before(time.Now().AddDate(0, 6, 0)); isDue {
			t.Errorf("a token for %d years is refreshed at %v", years, next)
		}
	}
}
