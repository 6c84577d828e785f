// Package clitest has fake agents and other helpers for the tests of commands. Its servers listen on Unix sockets in temporary
// directories, and stop when the test ends.
package clitest
