package record

import (
	"crypto/sha256"
	"encoding/binary"

	"syncagent/internal/record/wire"
)

// NetworkID names a network: the hash of its genesis. It is part of every signature and every path tag.
type NetworkID [32]byte

// String returns 52 lower-case base32 characters.
func (n NetworkID) String() string { return wire.NetworkString(n) }

// ParseNetworkID reads what String wrote.
func ParseNetworkID(s string) (NetworkID, error) { return wire.ParseNetwork(s) }

// MaxAdmins bounds the admin keys of a genesis.
const MaxAdmins = 64

// Genesis is what a network is made from: a random nonce and the admin keys at its birth, ascending.
type Genesis struct {
	Nonce  [32]byte
	Admins []PublicKey
}

// Encode returns the canonical bytes: "SAG1" nonce n(uvarint) admin*n.
func (g Genesis) Encode() []byte {
	b := append([]byte("SAG1"), g.Nonce[:]...)
	b = binary.AppendUvarint(b, uint64(len(g.Admins)))
	for _, a := range g.Admins {
		b = append(b, a[:]...)
	}
	return b
}

// ParseGenesis reads a genesis strictly.
func ParseGenesis(b []byte) (g Genesis, err error) {
	d := newReader(b)
	d.Magic("SAG1")
	g.Nonce = d.Array()
	n := d.Uvarint(MaxAdmins)
	if d.Err == nil && n == 0 {
		d.Fail("no admin key")
	}
	for i := uint64(0); i < n && d.Err == nil; i++ {
		k := PublicKey(d.Array())
		if err := k.Check(); err != nil && d.Err == nil {
			d.Err = err
		}
		if i > 0 && CompareKeys(g.Admins[i-1], k) >= 0 {
			d.Fail("admin keys are not ascending")
		}
		g.Admins = append(g.Admins, k)
	}
	return g, d.End()
}

// ID returns the network that the genesis makes.
func (g Genesis) ID() NetworkID {
	h := sha256.New()
	h.Write([]byte("syncagent network v1\n"))
	h.Write(g.Encode())
	return NetworkID(h.Sum(nil))
}

// GenesisValue is the element value of the genesis block, which every agent derives for itself.
func GenesisValue(n NetworkID, epoch uint32) []byte {
	b := append([]byte("SAR1"), n[:]...)
	return be.AppendUint32(b, epoch)
}

// GenesisBlock is the one block without links: the first Put on an empty store.
func GenesisBlock(n NetworkID, epoch uint32) []byte {
	return EncodeBlock(nil, 1, GenesisValue(n, epoch))
}
