package shim

import (
	"log/slog"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"rcd/agent/spool"
)

// Every byte of a download is output of a copy, and users download most urgently when the disk is
// full. So that output passes through memory (spool.Memory), whose file the shim attaches to its hello.

// transferMemory returns the file for the output of a job, or nil if that belongs on disk.
func transferMemory(spec Spec, log *slog.Logger) *os.File {
	if !spec.OutputInMemory {
		return nil
	}
	file, err := spool.NewMemoryFile()
	if err != nil {
		log.Warn("the transfer needs free space on the disk", "err", err)
	}
	return file
}

// transfer is the output of a copy while its pump runs.
type transfer struct {
	memory *spool.Memory
	// stderr is the start of that stream. Clients use it only to explain a failure, so it is stored last.
	stderr []byte
}

// offer is like spool.Writer.Offer. consumed is the offset up to which the output was read.
func (t *transfer) offer(stream spool.Stream, b []byte, consumed int64) (int, error) {
	if stream == spool.Stderr {
		t.stderr = append(t.stderr, b[:min(len(b), tailSize-len(t.stderr))]...)
		return len(b), nil
	}
	if err := t.memory.Release(consumed); err != nil {
		return 0, err
	}
	return t.memory.Offer(b)
}

// storeTransfer moves the unread output of a copy from memory to the backlog, for a client that
// reconnects after the end. The client of a killed copy starts over instead. Call it after finish.
func (p *pump) storeTransfer() {
	t := p.transfer
	if t == nil {
		return
	}
	from := p.readers.at()
	if p.killed.Load() {
		from = t.memory.Length()
	}
	if err := t.memory.Finish(from, p.backlog); err != nil {
		p.log.Error("failed to store the end of a transfer", "err", err)
	}
	p.note(p.backlog.Append(spool.Stderr, t.stderr))
}

// sendWithFile is send that attaches a file, unless that is nil. A receiver that does not ask for the
// file never gets it.
func sendWithFile(conn net.Conn, m message, file *os.File) error {
	if socket, ok := conn.(*net.UnixConn); ok && file != nil {
		conn = &fileConn{UnixConn: socket, file: file}
	}
	return send(conn, m)
}

// receiveWithFile is receive that also returns the attached file, or nil.
func receiveWithFile(conn net.Conn) (message, *os.File, error) {
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		m, err := receive(conn)
		return m, nil, err
	}
	c := &fileConn{UnixConn: socket}
	m, err := receive(c)
	return m, c.file, err
}

// fileConn sends or receives one file together with the bytes of a message.
type fileConn struct {
	*net.UnixConn
	file *os.File
}

func (c *fileConn) Write(b []byte) (int, error) {
	n, _, err := c.WriteMsgUnix(b, unix.UnixRights(int(c.file.Fd())), nil)
	return n, err
}

func (c *fileConn) Read(b []byte) (int, error) {
	control := make([]byte, unix.CmsgSpace(4))
	n, size, _, _, err := c.ReadMsgUnix(b, control)
	if err != nil {
		return 0, err
	}
	if messages, _ := unix.ParseSocketControlMessage(control[:size]); len(messages) > 0 {
		if fds, _ := unix.ParseUnixRights(&messages[0]); len(fds) > 0 {
			c.file = os.NewFile(uintptr(fds[0]), "rc-transfer")
		}
	}
	return n, nil
}

// setMemory replaces the handle's file of the output, and closes the previous one.
func (h *Handle) setMemory(file *os.File) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.memory != nil {
		_ = h.memory.Close()
	}
	h.memory = file
}

// openMemory returns a new descriptor of that file, or nil. With it, a reader can outlive the shim
// and the handle.
func (h *Handle) openMemory() *os.File {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.memory == nil {
		return nil
	}
	fd, err := unix.FcntlInt(h.memory.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		h.log.Error("failed to open the output of a transfer", "dir", h.dir, "err", err)
		return nil
	}
	return os.NewFile(uintptr(fd), h.memory.Name())
}
