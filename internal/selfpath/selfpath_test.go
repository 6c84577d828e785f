package selfpath

import "testing"

func TestMatchesAndOverlap(t *testing.T) {
	for _, tc := range []struct {
		pattern, path    string
		matches, overlap bool
	}{
		{"/hosts/{self}", "/hosts/web1", true, true},
		{"/hosts/{self}", "/hosts/{self}", true, true},
		{"/hosts/{self}", "/hosts/web1/tls", false, true},
		{"/hosts/{self}", "/", false, true},
		{"/hosts/{self}/tls", "/hosts/web1/ssh", false, false},
		{"/keys/{self}.pem", "/keys/web1.pem", true, true},
		{"/keys/{self}.pem", "/keys/web1-pem", false, false},
		{"/hosts/web1", "/hosts/{self}", false, true},
		{"/hosts/web1", "/hosts/web10", false, false},
	} {
		if matches, overlap := Matches(tc.pattern, tc.path), Overlap(tc.pattern, tc.path); matches != tc.matches || overlap != tc.overlap {
			t.Errorf("%+v: matches %t, overlap %t", tc, matches, overlap)
		}
	}
}
