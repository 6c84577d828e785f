package disk

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"
)

func TestPagesOfTablesAreReleased(t *testing.T) {
	dir := t.TempDir()
	db := openTestBadger(t, dir)
	defer db.Close() //nolint:errcheck // the test is over
	for i := 0; len(db.badger.Tables()) == 0; i++ {
		if i > 5*memtable/(1<<20) {
			t.Fatalf("after %d MB of rows there is no table", i)
		}
		r := NewRows()
		r.Set([]byte(fmt.Sprint(i)), make([]byte, 1<<20-1))
		if err := db.Commit(r); err != nil {
			t.Fatal(err)
		}
	}
	if mappedTables(t, dir) == 0 {
		t.Fatal("badger no longer maps its tables")
	}
	for until := time.Now().Add(time.Minute); mappedTables(t, dir) > 0; { // more tables may be on their way
		if time.Now().After(until) {
			t.Fatalf("%d kB of tables are still mapped", mappedTables(t, dir))
		}
		db.pages.release()
	}
	v := db.View()
	defer v.Close()
	if _, there, err := v.Get([]byte("0")); err != nil || !there {
		t.Error(there, err)
	}
}

// mappedTables returns how many kilobytes of the tables in dir are in the memory of this process.
func mappedTables(t *testing.T, dir string) (total int) {
	maps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Skip("no /proc/self/smaps:", err)
	}
	for _, m := range regexp.MustCompile(regexp.QuoteMeta(dir)+`/\S+\.sst\n(?:.*\n)*?Rss: +(\d+) kB`).FindAllSubmatch(maps, -1) {
		n, _ := strconv.Atoi(string(m[1]))
		total += n
	}
	return total
}

func TestViewsThatReadMuchReleasePages(t *testing.T) {
	const rows, size = 100, muchRead / 10
	dir := t.TempDir()
	db := openTestBadger(t, dir)
	for i := range byte(rows) {
		r := NewRows()
		r.Set([]byte{i}, make([]byte, size))
		if err := db.Commit(r); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil { // makes tables
		t.Fatal(err)
	}
	db = openTestBadger(t, dir)
	defer db.Close() //nolint:errcheck // the test is over
	v := db.View()
	defer v.Close()
	check := func(how string, err error) {
		if kB := mappedTables(t, dir); err != nil || kB > rows*size/1024/2 {
			t.Errorf("after %s %d kB of tables are mapped: %v", how, kB, err)
		}
	}
	check("a scan", v.Scan(nil, nil, false, func(_, _ []byte) (bool, error) {
		db.pages.released = time.Time{}
		return true, nil
	}))
	var err error
	for i := byte(0); i < rows && err == nil; i++ {
		db.pages.released = time.Time{}
		_, _, err = v.Get([]byte{i})
	}
	check("single reads", err)
}

// After Close, the addresses of the tables may belong to other memory, which a release would set to zero.
func TestNoPagesAreReleasedAfterClose(t *testing.T) {
	db := openTestBadger(t, t.TempDir())
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	db.pages.released = time.Time{}
	db.pages.release()
	if !db.pages.released.IsZero() {
		t.Error("pages were released")
	}
}
