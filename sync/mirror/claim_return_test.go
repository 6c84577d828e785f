package mirror

import "testing"

func TestPublisherThatReturnsToItsDirectoryDeletesNothing(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.write("a", "1")
	b.write("b", "1")
	b.push()
	must(t, EndClaim(b.state, "/p", b.dir))

	other := newBench(t)
	other.dir = b.dir
	other.opt.Dir = b.dir
	other.src.write(put("/p/a", "1"), put("/p/b", "1"))
	other.mustOnce()
	other.src.write(del("/p/a"))
	other.mustOnce()
	must(t, EndClaim(other.state, "/p", b.dir))

	b.expect(map[string]string{"b": "1"})
	b.push()
	b.expectSource(map[string]string{"a": "1", "b": "1"})
}
