// Package filecopy copies files and directories between two machines over any stream of bytes.
//
// The client calls Push or Pull; the other side calls Serve. Neither side trusts the other: all
// paths below a source or a destination are resolved by os.Root, so that no link leads out of
// it, and every length is limited.
//
// After the request of the client, the side with the source is the sender:
//
//	client    request
//	sender    entries … listed          all files, directories and links, parents first
//	receiver  want …                    one file that differs, and how much of it is there already
//	sender    begin data … end          the rest of it, and the checksum of the whole file
//	receiver  done                      everything is at the destination
//
// Each side can send fail, note and alive at any time. The receiver limits the number of files
// that it has requested, so that the sender never waits to write while it has to read.
//
// A connection carries one request, except that a download can follow a listing of a job's results
// (results.go).
//
// On a slow link, the sender compresses its messages if the receiver has permitted that (packed.go).
//
// To pull from several sides into one destination, or from an fs.FS, see offer.go.
//
// Read send.go and receive.go first.
package filecopy
