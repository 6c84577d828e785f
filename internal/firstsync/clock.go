package firstsync

import (
	"fmt"
	"time"
)

// ClockError tells a host that it cannot join because of its clock. Only the text reaches that host, so it has the remedy.
type ClockError struct {
	Ahead time.Duration // of the other host's clock; negative: behind
}

func (e ClockError) Error() string {
	way := "ahead"
	if e.Ahead < 0 {
		way = "behind"
	}
	return fmt.Sprintf("this host's clock is %s %s; set it, and the host joins within two minutes", e.Ahead.Abs().Round(time.Second), way)
}
