package socket

import (
	"bufio"
	"crypto/tls"
	"net"
	"os"
	"sync"
	"sync/atomic"
)

const (
	// recordBytes is the maximum of data in a TLS record (RFC 8446, section 5.1).
	recordBytes = 16 << 10
	// batchBytes is the amount of records that share a system call: those of the largest frame of a stream.
	batchBytes = 256 << 10
	// bulkAfter is the number of complete records after which a connection gets a read buffer. The thousands of
	// connections with small messages need none.
	bulkAfter = 64
)

// TLS is a TLS connection that reads and writes many records with one system call. Package tls needs one for each. It is
// safe for concurrent use.
type TLS struct {
	*tls.Conn
	records *records
	writing sync.Mutex // held during a write, so that no record waits for those of another one
	reading sync.Mutex // held during a read; guards records.noWait
}

// Client is tls.Client.
func Client(c net.Conn, config *tls.Config) *TLS {
	r := &records{Conn: c}
	return &TLS{Conn: tls.Client(r, config), records: r}
}

// Server is tls.Server.
func Server(c net.Conn, config *tls.Config) *TLS {
	r := &records{Conn: c}
	return &TLS{Conn: tls.Server(r, config), records: r}
}

// Write implements net.Conn. After an error, any part of p may have been sent, and the connection is unusable.
func (c *TLS) Write(p []byte) (int, error) {
	if err := c.Handshake(); err != nil { // it waits for responses, so its records cannot wait for others
		return 0, err
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	c.records.expected.Store(int64(len(p)))
	return c.Conn.Write(p)
}

// Read implements net.Conn. It returns all records that were received together, as far as they fit.
// Package tls returns one, which a caller that forwards data would send with a system call of its own.
func (c *TLS) Read(p []byte) (int, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	n, err := c.Conn.Read(p)
	if err != nil || n == len(p) || c.records.in == nil {
		return n, err
	}
	c.records.noWait = true
	for err == nil && n < len(p) {
		var more int
		more, err = c.Conn.Read(p[n:])
		n += more
	}
	c.records.noWait = false
	return n, nil // package tls returns every error but a timeout again
}

// OnReceive calls f whenever bytes arrive, also of the handshake or of an incomplete record, until stop or
// the next OnReceive is called.
func (c *TLS) OnReceive(f func()) (stop func()) {
	c.records.received.Store(&f)
	return func() { c.records.received.CompareAndSwap(&f, nil) }
}

// CloseWrite closes the connection for writing, after a Write in progress.
func (c *TLS) CloseWrite() error {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.records.expected.Store(0) // after a failed Write
	return c.Conn.CloseWrite()
}

// Close closes the connection at once. A *tls.Conn would first wait up to 5 s for a peer that does not read.
func (c *TLS) Close() error { return c.records.Close() }

// records is the connection below TLS. Package tls makes one Read and one Write at a time.
type records struct {
	net.Conn
	// expected is the number of bytes that TLS is certain to write next. Records are larger than their data, so none
	// remain with the last record of a write.
	expected atomic.Int64
	batch    *[]byte // records that are not written yet; nil: none

	large int           // reads of at least one complete record
	in    *bufio.Reader // nil before bulkAfter of them
	// noWait makes Read time out instead of waiting for the connection.
	noWait bool

	received atomic.Pointer[func()] // see OnReceive
}

var batches = sync.Pool{New: func() any { return new([]byte) }}

// Write implements net.Conn.
func (r *records) Write(record []byte) (int, error) {
	more := r.expected.Add(-int64(len(record))) > 0
	if r.batch == nil {
		if !more {
			return r.Conn.Write(record)
		}
		r.batch = batches.Get().(*[]byte)
	}
	*r.batch = append(*r.batch, record...)
	if more && len(*r.batch) < batchBytes {
		return len(record), nil
	}
	_, err := r.Conn.Write(*r.batch)
	*r.batch = (*r.batch)[:0]
	batches.Put(r.batch)
	if r.batch = nil; err != nil {
		return 0, err
	}
	return len(record), nil
}

// Read implements net.Conn.
func (r *records) Read(p []byte) (int, error) {
	n, err := r.read(p)
	if f := r.received.Load(); f != nil && n > 0 {
		(*f)()
	}
	return n, err
}

func (r *records) read(p []byte) (int, error) {
	if r.in != nil {
		if r.noWait && r.in.Buffered() == 0 {
			return 0, os.ErrDeadlineExceeded
		}
		return r.in.Read(p)
	}
	n, err := r.Conn.Read(p)
	if n >= recordBytes {
		if r.large++; r.large == bulkAfter {
			r.in = bufio.NewReaderSize(r.Conn, batchBytes)
		}
	}
	return n, err
}
