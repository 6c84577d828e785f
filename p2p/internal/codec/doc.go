// Package codec defines what agents send each other, byte for byte: the frames of a stream, and the messages in them. Released
// agents depend on all of it, including the limits.
//
// Every Parse function takes bytes from a peer. It never panics, allocates in proportion to its input, and returns an error that
// wraps ErrInvalid if the bytes break the protocol. Only a Conn, and a ParcelWriter that sends to one, can block.
//
// # Streams
//
// A stream is frames: type(u8) length(u32, at most 1 MiB) payload. Both sides begin with hello: network, highest format
// known, agent time, store, version, name, signed address record. Frames of unknown type are skipped, and give a peer no
// more time to send blocks, entries or chunks. The side that opens a stream asks, the other one answers:
//
//	policy   have (hashes)          -> policies that the asker lacks, have; then the asker sends those that the other lacks
//	sync     peers, digest, texts, shown, arriving, ping -> digest, pong   control stream, kept open
//	sync     vector*, pull          -> vector*, parcels*, done (digest)    what the asker lacks
//	sync     ask (block digests)    -> parcels*, done                      these blocks and some ancestors
//	sync     heads                  -> heads, done (with a count: how many of the asker's heads are unknown)
//	sync     progress               -> progress                            how far the other is with some versions
//	sync     report, ping           -> report, pong                        the state of the other, or its answer to the payload
//	sync     echo (padding), ping   -> echo (padding), pong                to try the line
//	sync     compare                -> compare, or listed*, done           what differs between the two
//	relay    near (members)         -> near                                to which of them the other is connected
//	relay    relay (member)         -> a secure connection to that member, which carries a stream for questions and wants
//	relay    relayed                -> the same, from the member in between to the one that is asked
//	entry    wants                  -> answers*, in order
//	entry    chunk wants            -> chunk*, in order
//	entry    push (parcels)         -> nothing
//
// A parcel is a block with the entries that the receiver may read, or entries alone, which come before their block. Parcels, vectors, answers and
// policies are compressed by zstd. A message on the topic is nonce[8] and uncompressed parcels, each with its block. A nonce that
// begins with "SAD1" says that the origin has sent the message to all members, which then do not forward it.
package codec
