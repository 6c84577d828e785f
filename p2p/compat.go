package p2p

import (
	"time"

	"syncagent/internal/peeraddr"
	"syncagent/internal/progress"
)

// This file keeps the names of earlier releases whose code is in other packages.

// Stage is how far a host is with a version of a path.
type Stage = progress.Stage

// The stages. Each includes the ones before it.
const (
	StageNone      = progress.StageNone
	StageStored    = progress.StageStored
	StageMirrored  = progress.StageMirrored
	StageTriggered = progress.StageTriggered
)

// Placed names one version of a path.
type Placed = progress.PathVersion

// Reached says how far a host is with one version.
type Reached = progress.Reached

// Progress says how far a host is with a list of versions.
type Progress = progress.Progress

// NextLook returns how long to pause before the progress of some paths is read again.
func NextLook(passed time.Duration, paths int) time.Duration { return progress.NextLook(passed, paths) }

// CheckAddr returns an error unless s can be a bootstrap address: a multiaddr of TCP, with or without /p2p/ID, or of QUIC with
// /p2p/ID, or host:port, which means TCP.
func CheckAddr(s string) error { return peeraddr.CheckBootstrap(s) }

// CheckAnnounce returns an error unless s can be an announce address: any bootstrap address, or QUIC without /p2p/ID.
func CheckAnnounce(s string) error { return peeraddr.CheckAnnounce(s) }

// CheckHost returns an error if a host:port has a host that no name server can know.
func CheckHost(s string) error { return peeraddr.CheckHost(s) }

// CheckListen returns an error unless s can be listened on.
func CheckListen(s string) error {
	_, err := peeraddr.ParseListen(s)
	return err
}

// Reachable returns the addresses at which others reach an agent of this host that listens on these.
func Reachable(listen []string) []string { return peeraddr.Reachable(listen) }
