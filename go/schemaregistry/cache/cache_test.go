package cache

import (
	"reflect"
	"sync"
	"testing"
)

func TestTheOldestGoesFirst(t *testing.T) {
	c, err := NewLRUCache(2)
	if err != nil {
		t.Fatal(err)
	}
	c.Put("a", 1)
	c.Put("b", 2)
	c.Get("a")
	c.Put("a", 3)
	c.Put("c", 4)
	if all := c.ToMap(); !reflect.DeepEqual(all, map[any]any{"a": 3, "c": 4}) {
		t.Fatal(all)
	}
	c.Delete("a")
	c.Clear()
	if _, ok := c.Get("c"); ok || len(c.ToMap()) != 0 {
		t.Fatal(c.ToMap())
	}
}

func TestManyGoroutines(t *testing.T) {
	recent, err := NewLRUCache(10)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []Cache{recent, NewMapCache()} {
		var all sync.WaitGroup
		for of := range 8 {
			all.Go(func() {
				for i := range 1000 {
					c.Put(i%20, of)
					c.Get(i % 7)
					c.Delete(i % 5)
				}
				c.ToMap()
			})
		}
		all.Wait()
	}
}
