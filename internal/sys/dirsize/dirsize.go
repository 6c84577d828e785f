// Package dirsize measures what a directory takes on its disk, as du does.
//
// A large store has many files, and a disk may hang. So a Meter spends little of its time on measuring, and a caller waits for half a
// second at most.
package dirsize

import (
	"io/fs"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

const (
	patience = 500 * time.Millisecond
	// A result is used for restFactor times as long as it took, and for maxRest at most.
	restFactor = 50
	maxRest    = time.Minute
)

// Meter measures one directory. The zero value is ready, and safe for concurrent use.
type Meter struct {
	mu      sync.Mutex
	bytes   uint64
	expires time.Time
	running chan struct{} // closed when the present measurement ends; nil: there is none
}

// Bytes returns the size of dir, or the last result if measuring takes long. It returns 0 if the size is not known.
func (m *Meter) Bytes(dir string) uint64 {
	done := m.refresh(dir)
	if done != nil {
		select {
		case <-done:
		case <-time.After(patience):
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.bytes
}

// refresh begins a measurement if one is due, and returns Meter.running.
func (m *Meter) refresh(dir string) <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if dir != "" && m.running == nil && !time.Now().Before(m.expires) {
		m.running = make(chan struct{})
		go m.measure(dir)
	}
	return m.running
}

func (m *Meter) measure(dir string) {
	began := time.Now()
	bytes := sizeOf(dir)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bytes = bytes
	m.expires = time.Now().Add(min(restFactor*time.Since(began), maxRest))
	close(m.running)
	m.running = nil
}

// sizeOf counts blocks, because the store's files are longer than their content. The slash lets dir be a symbolic link.
func sizeOf(dir string) (bytes uint64) {
	_ = filepath.WalkDir(dir+"/", func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil //nolint:nilerr // it has gone, or is somebody else's
		}
		if info, err := d.Info(); err == nil {
			if s, ok := info.Sys().(*syscall.Stat_t); ok {
				bytes += uint64(s.Blocks) * 512
			}
		}
		return nil
	})
	return bytes
}
