// Package httpstream serves HTTP/2 on any stream of bytes, such as the stdin and stdout of a process,
// so that one stream carries many connections.
//
// The client calls NewClient and Connect, the other side Serve and Join. The bodies of a request and of
// its response are the two directions of a connection.
//
// KeepBody lets a reverse proxy finish a response while the request body is still open.
package httpstream
