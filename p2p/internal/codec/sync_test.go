package codec

import (
	"slices"
	"testing"

	"syncagent/internal/record"
)

// TestG11_AnswersCoverAllHeads: one sync finds a fork wherever its head lies, also among more heads than fit into a frame.
func TestG11_AnswersCoverAllHeads(t *testing.T) {
	for _, count := range []int{MaxDigests + 1, 2 * MaxDigests, 10_000} {
		heads := make([]record.Digest, count)
		for i := range heads {
			be.PutUint32(heads[i][:], uint32(i))
		}
		for _, fork := range []int{0, HeadsPerQuestion, count - 1} {
			found := false
			for asked := range slices.Chunk(slices.Delete(slices.Clone(heads), fork, fork+1), HeadsPerQuestion) {
				answer, err := ParseDigests(EncodeHeads(heads, asked))
				if err != nil {
					t.Fatal(err)
				}
				found = found || slices.Contains(answer, heads[fork])
			}
			if !found {
				t.Errorf("head %d of %d is in no answer", fork, count)
			}
		}
	}
}
