package client

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "syncagent/agent/api/v1"
)

// numbered returns a list of messages of a quarter of aheadBytes, whose cursors count them.
func numbered(count int64, received *atomic.Int64) func() (*apiv1.ListResponse, bool) {
	entries := []*apiv1.Entry{{Value: make([]byte, aheadBytes/4)}}
	return func() (*apiv1.ListResponse, bool) {
		if received.Load() == count {
			return nil, false
		}
		return &apiv1.ListResponse{Cursor: strconv.FormatInt(received.Add(1), 10), Entries: entries}, true
	}
}

func TestListKeepsMovingWhileItsReaderStalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var received atomic.Int64
		messages := readAhead(t.Context(), numbered(100, &received))
		time.Sleep(aheadPeriod / 2)
		for period := range int64(10) {
			if n := received.Load(); n != max(1, 4*period) {
				t.Fatalf("in period %d, %d messages are taken", period, n)
			}
			time.Sleep(aheadPeriod)
		}
		time.Sleep(time.Hour)
		next := 1
		for m := range messages {
			if m.GetCursor() != strconv.Itoa(next) {
				t.Fatalf("message %s comes as number %d", m.GetCursor(), next)
			}
			next++
		}
		if next != 101 {
			t.Errorf("%d messages came", next-1)
		}
	})
}

func TestListIsNotReadAheadOfAFastReader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var received atomic.Int64
		messages := readAhead(ctx, numbered(1000, &received))
		for read := range int64(100) {
			<-messages
			time.Sleep(aheadPeriod / 7)
			synctest.Wait()
			if n := received.Load(); n > read+2 {
				t.Fatalf("%d messages are taken for %d that were read", n, read+1)
			}
		}
	})
}
