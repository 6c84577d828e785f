package clientfile

import (
	"strings"
	"testing"
)

func TestRepeatedKeyGetsAShortError(t *testing.T) {
	text := []byte(strings.Repeat("servers: []\n", 500))
	if _, isClient, _ := Peek(text); !isClient {
		t.Error("it is not taken for a client file")
	}
	if _, err := Parse("client.yaml", text); err == nil || err.Error() != "line 1: more than 50 settings" {
		t.Errorf("%.200v", err)
	}
}
