package peeraddr

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	ma "github.com/multiformats/go-multiaddr"
)

// TestBestAddressesComeFirst: 40 service addresses on lo and a bridge do not push out the address of the default route.
func TestBestAddressesComeFirst(t *testing.T) {
	ranks := map[string]int{"192.0.2.1": rankDefault}
	var ips []string
	for i := range 40 {
		ips = append(ips, fmt.Sprint("198.18.0.", i+1))
		ranks[ips[i]] = rankLoopback
	}
	var addrs []ma.Multiaddr
	for _, transport := range []string{"/tcp/1", "/udp/1/quic-v1"} {
		for _, ip := range slices.Concat(ips, []string{"172.17.0.1", "192.0.2.1"}) {
			addrs = append(addrs, ma.StringCast("/ip4/"+ip+transport))
		}
	}
	sortByRank(addrs, ranks)
	want := "[/ip4/192.0.2.1/tcp/1 /ip4/192.0.2.1/udp/1/quic-v1 /ip4/172.17.0.1/tcp/1 /ip4/172.17.0.1/udp/1/quic-v1 /ip4/198.18.0.1/tcp/1]"
	if got := fmt.Sprint(addrs[:5]); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLoopbackRanksLast(t *testing.T) {
	if rank := hostRanks()["127.0.0.1"]; rank != rankLoopback {
		t.Errorf("127.0.0.1 has rank %d", rank)
	}
}

func TestDefaultRoutes(t *testing.T) {
	const none = "00000000000000000000000000000000"
	for table, isDefault := range map[string]func([]string) (string, bool){
		"Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT\n" +
			"docker0 000011AC 00000000 0001 0 0 0 0000FFFF 0 0 0\neth1 00000000 010200C0 0003 0 0 0 00000000 0 0 0\ncut": defaultsIPv4,
		"20010db8000000000000000000000000 40 " + none + " 00 " + none + " 00000100 00000001 00000000 00000001 eth0\n" +
			none + " 00 " + none + " 00 fe800000000000000000000000000001 00000400 00000001 00000000 00000003 eth1\ncut": defaultsIPv6,
	} {
		file := filepath.Join(t.TempDir(), "route")
		if err := os.WriteFile(file, []byte(table), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := readDefaults(file, isDefault); !slices.Equal(got, []string{"eth1"}) {
			t.Errorf("%v in:\n%s", got, table)
		}
	}
}
