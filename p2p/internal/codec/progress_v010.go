package codec

import (
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
)

// EncodeProgressV010 returns the answer for a host of 0.10.0, which refuses anything after the versions. A long fault is cut.
func EncodeProgressV010(p progress.Progress) []byte {
	fault := p.Fault.V010()
	return appendReached(appendBlob(nil, []byte(fault[:min(len(fault), maxFault)])), p.Of)
}

// faultV010 returns the reason in the sentence of such an answer.
func faultV010(sentence []byte) holdup.Reason { return holdup.ParseFaultV010(Visible(sentence)) }
