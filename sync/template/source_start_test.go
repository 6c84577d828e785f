package template

import "testing"

// Otherwise a wait for a new edition skips a host whose agent has just started.
func TestStoredTemplateIsUsedBeforeItsFirstText(t *testing.T) {
	s := NewSource(nil, Options{From: "/templates/app", Stored: true, Template: Template{Prefix: "/hosts/web1"}})
	for path, want := range map[string]bool{"/templates/app": true, "/hosts/web1/port": true, "/templates/other": false} {
		if _, _, uses := s.Uses(path); uses != want {
			t.Errorf("it uses %s: %t, want %t", path, uses, want)
		}
	}
}
