package nethost

import (
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyTheFirstSmallWritesAreJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		c := gathering(near)
		large := strings.Repeat("x", gatherBytes)
		go func() {
			defer c.Close()
			for _, part := range []string{"a", "b", large, "c", "d", "", "e", "f"} {
				if part == "" {
					time.Sleep(gatherFor)
				} else if _, err := c.Write([]byte(part)); err != nil {
					t.Error(err)
				}
			}
		}()
		var packets []string
		for b := make([]byte, 2*gatherBytes); ; {
			n, err := far.Read(b)
			if err != nil {
				break
			}
			packets = append(packets, string(b[:n]))
		}
		if !slices.Equal(packets, []string{"ab", large, "cd", "e", "f"}) {
			t.Errorf("%.5q", packets)
		}
	})
}
