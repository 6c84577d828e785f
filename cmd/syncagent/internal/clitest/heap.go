package clitest

import "runtime"

// LiveHeap returns how many bytes are in use. Pools are empty after two collections, but cobra keeps the flags of earlier runs.
func LiveHeap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
