package mirror

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestDestinationMayHaveTheLongestName(t *testing.T) {
	t.Parallel()
	for _, size := range []int{212, 240, 254} {
		for _, single := range []bool{false, true} {
			b, name := newBench(t), strings.Repeat("é", size/2)
			b.opt.Trial, b.opt.Check = []string{"true"}, []string{"true"}
			target, source := filepath.Join(b.dir, name), "/p"
			file := filepath.Join(target, name)
			if single {
				b.opt.File, b.opt.Value = name, true
				file, source = target, "/p/"+name
			} else {
				b.opt.Dir, b.opt.Swap = target, SwapDirectory
			}
			for _, text := range []string{"1", "2"} {
				b.src.write(put("/p/"+name, text))
				b.mustOnce()
				if got, err := os.ReadFile(file); string(got) != text {
					t.Errorf("%d bytes: %q, %v", size, got, err)
				}
			}
			if !utf8.ValidString(b.mirror().journalPath) {
				t.Errorf("%d bytes: the name of the journal is cut within a character", size)
			}
			must(t, EndClaim(b.state, source, target))
			if ClaimAt(target) != Unclaimed {
				t.Errorf("%d bytes, single %t: it is still claimed", size, single)
			}
		}
	}
}

func TestJournalWithAnUnshortenedNameIsFound(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.dir = filepath.Join(filepath.Dir(b.dir), strings.Repeat("n", 212))
	b.opt.Dir, b.opt.MaxDelete = b.dir, 1
	b.src.write(put("/p/a", "1"), put("/p/b", "1"))
	b.mustOnce()
	sum := sha256.Sum256([]byte(b.dir))
	earlier := fmt.Sprintf("%s/%s-%x.journal", b.state, filepath.Base(b.dir), sum[:6])
	must(t, os.Rename(b.mirror().journalPath, earlier))
	if got := b.mirror().journalPath; got != earlier {
		t.Fatal(got)
	}
	b.src.write(del("/p/b"))
	b.mustOnce()
	b.expect(map[string]string{"a": "1"})
}
