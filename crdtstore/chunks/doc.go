// Package chunks keeps the chunks of large values in files, and knows which are here and who needs them. The segments of crdtstore, with the entries
// of large writes, are files like these.
//
// # How to use it
//
// Open a Store on a Dir. Pin chunks while you read or write them, and while a row names them. Call Sweep when Work reports
// unused chunks.
//
// # Guarantees
//
// A chunk that Put has stored survives a power cut. Get returns a chunk only if it has its hash. A chunk that is pinned
// is never removed, nor is one that an open view of the rows may need.
//
// # What may block
//
// Put, Get, Check and Sweep wait for the disk. Has and Pin wait only while one file is looked up or removed.
package chunks
