package wire

import "math"

// A write is complete if its author says that no other write belongs with it, so commands need not wait for more. It says so by the last
// byte of its clock reading. That is signed, reaches every reader with the version, and is an ordinary counter to agents that do not
// know of it. Their own writes have that byte only after 128 writes of a path in one millisecond; then a command starts early.
const completeByte = 0x80

// Complete reports whether a clock reading is that of a complete write.
func Complete(hlc uint64) bool { return uint8(hlc) == completeByte }

// HLCFor returns the lowest clock reading from least on for a write that is complete, or is not. The last readings stay as they are.
func HLCFor(least uint64, complete bool) uint64 {
	switch {
	case Complete(least) == complete, least > math.MaxUint64-math.MaxUint8:
		return least
	case complete:
		return least + uint64(completeByte-uint8(least))
	}
	return least + 1
}
