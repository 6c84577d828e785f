package journal

import "syncagent/internal/holdup"

// Release 0.10.0 refuses a journal with a field that it does not know. So the reason of a held value is stored as a sentence in its words.

// HeldFor returns the record of a value that waits for another host.
func HeldFor(why holdup.Reason) StoppedValue { return StoppedValue{Held: why.V010()} }

// WhyHeld is the reverse of HeldFor. It returns no reason for a value that is not held.
func (v StoppedValue) WhyHeld() holdup.Reason { return holdup.ParseWaitV010(v.Held) }
