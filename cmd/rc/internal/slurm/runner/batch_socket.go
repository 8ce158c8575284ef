package runner

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"syscall"

	"rcd/internal/auth/jobtoken"
	"rcd/internal/auth/mask"
	"rcd/internal/net/localsock"
)

// Each srun of a script connects to the program that runs the script. It receives the signals for its tasks,
// each as one byte. It sends the output that its tasks write to files, each part after a logHeader.

// batchSocketEnv is the variable of a script that names the socket.
const batchSocketEnv = "RC_BATCH_SOCKET"

type logHeader struct {
	Stderr bool
	Length uint32
}

// batchLink is the end of srun. A nil *batchLink has no signals, and discards output.
type batchLink struct {
	conn     *net.UnixConn
	received chan syscall.Signal
	closed   chan struct{} // by the other end
	writing  sync.Mutex    // guards writes to conn
}

// dialBatch connects to the program that runs the script. It returns nil if there is none: in a job of
// rc run, and on other hosts.
func (c *Process) dialBatch(ctx context.Context) *batchLink {
	path := c.Getenv(batchSocketEnv)
	if path == "" {
		return nil
	}
	conn, err := localsock.Dial(ctx, path)
	if err != nil {
		return nil
	}
	l := &batchLink{conn: conn.(*net.UnixConn), received: make(chan syscall.Signal, 1), closed: make(chan struct{})}
	go func() {
		defer close(l.closed)
		for number := make([]byte, 1); ; {
			if _, err := io.ReadFull(conn, number); err != nil {
				return
			}
			select {
			case l.received <- syscall.Signal(number[0]):
			default: // a job has only one
			}
		}
	}()
	return l
}

// signals delivers the signal of --signal. The channel is never closed.
func (l *batchLink) signals() <-chan syscall.Signal {
	if l == nil {
		return nil
	}
	return l.received
}

// log adds output to rc logs, but not to the files of the script. It is safe for concurrent use.
func (l *batchLink) log(stderr bool, output []byte) {
	if l == nil {
		return
	}
	header, _ := binary.Append(nil, binary.BigEndian, logHeader{stderr, uint32(len(output))}) // its size is fixed
	l.writing.Lock()
	defer l.writing.Unlock()
	_, _ = l.conn.Write(append(header, output...)) // fails only after the script has ended
}

// close returns when all output has arrived.
func (l *batchLink) close() {
	if l == nil {
		return
	}
	_ = l.conn.CloseWrite()
	<-l.closed
	_ = l.conn.Close()
}

// batchSocket is the end of the program that runs the script.
type batchSocket struct {
	listener net.Listener
	serving  sync.WaitGroup

	mu    sync.Mutex            // guards conns
	conns map[net.Conn]struct{} // nil after close
}

// listenBatch serves a socket. The writers must be safe for concurrent use.
func listenBatch(path string, stdout, stderr io.Writer, secrets *mask.Set) (*batchSocket, error) {
	listener, err := localsock.Listen(path)
	if err != nil {
		return nil, err
	}
	s := &batchSocket{listener: listener, conns: map[net.Conn]struct{}{}}
	s.serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				_ = listener.Close() // or an srun would wait for it
				return
			}
			s.serving.Go(func() { s.serve(conn, newLogWriter(stdout, secrets), newLogWriter(stderr, secrets)) })
		}
	})
	return s, nil
}

func (s *batchSocket) serve(conn net.Conn, stdout, stderr *logWriter) {
	defer func() { _ = conn.Close() }()
	defer stderr.end()
	defer stdout.end()
	s.mu.Lock()
	open := s.conns != nil
	if open {
		s.conns[conn] = struct{}{}
	}
	s.mu.Unlock()
	streams := map[bool]io.Writer{false: &maskedWriter{to: stdout}, true: &maskedWriter{to: stderr}}
	for h := (logHeader{}); open && binary.Read(conn, binary.BigEndian, &h) == nil; {
		_, err := io.CopyN(streams[h.Stderr], conn, int64(h.Length))
		open = err == nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, conn)
}

// signal sends a signal to the tasks of each srun that runs now.
func (s *batchSocket) signal(sig syscall.Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for conn := range s.conns {
		_, _ = conn.Write([]byte{byte(sig)}) // that srun may just have ended
	}
}

func (s *batchSocket) close() {
	_ = s.listener.Close()
	s.mu.Lock()
	for conn := range s.conns {
		_ = conn.Close()
	}
	s.conns = nil
	s.mu.Unlock()
	s.serving.Wait()
}

// maskedWriter hides the secrets of job tokens in one stream.
type maskedWriter struct {
	to     io.Writer
	mask   jobtoken.Mask
	buffer []byte
}

func (w *maskedWriter) Write(p []byte) (int, error) {
	w.buffer = append(w.buffer[:0], p...)
	w.mask.Apply(w.buffer)
	return w.to.Write(w.buffer)
}
