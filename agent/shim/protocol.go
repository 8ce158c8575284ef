package shim

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/codec"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// protocolVersion is sent in the hello of a shim. An agent must support the versions of all running
// shims.
const protocolVersion = 1

// Messages on the socket and on the report pipe consist of a length in 4 bytes, big endian, and
// CBOR. A shim sends a hello and a status, and then a status after each change and at least once
// per keepalive interval. An agent sends pings at the same interval, kills and extensions. There
// are no responses: the next status shows that an order was accepted. Times are Unix nanoseconds.
const (
	messageLimit = inputChunk + 16<<10
	reasonLimit  = 1 << 10 // of a kill reason or a problem, in bytes

	keepalive    = 10 * time.Second
	readTimeout  = 3 * keepalive
	writeTimeout = 3 * time.Second
)

var errVersion = errors.New("unknown version")

// unknownVersion returns an error that wraps errVersion.
func unknownVersion(of string, got, want uint8) error {
	return fmt.Errorf("%s of %w %d instead of %d; run the release of rc that started the job", of, errVersion, got, want)
}

type messageType uint8

const (
	typeHello  messageType = 1
	typeStatus messageType = 2
	typeKill   messageType = 3
	typePing   messageType = 4
	typeFailed messageType = 5 // instead of the report: the shim failed and the job has not started
	typeExtend messageType = 6

	// Only for a job with a terminal or a pipe. An agent opens a separate connection and sends
	// typeOpenInput with the number of a writer. After that the shim sends only the state of the
	// input, immediately and at each change.
	typeConsumed   messageType = 7
	typeOpenInput  messageType = 8
	typeInput      messageType = 9
	typeEndInput   messageType = 10
	typeResize     messageType = 11
	typeInputState messageType = 12
)

type message struct {
	Type    messageType  `cbor:"1,keyasint"`
	Hello   *helloBody   `cbor:"2,keyasint,omitempty"`
	Status  *statusBody  `cbor:"3,keyasint,omitempty"`
	Kill    *model.Kill  `cbor:"4,keyasint,omitempty"`
	Problem *problemBody `cbor:"5,keyasint,omitempty"`
	Extend  *extendBody  `cbor:"6,keyasint,omitempty"`

	Consumed   *consumedBody   `cbor:"7,keyasint,omitempty"`
	OpenInput  *openInputBody  `cbor:"8,keyasint,omitempty"`
	Input      *inputBody      `cbor:"9,keyasint,omitempty"`
	EndInput   *endInputBody   `cbor:"10,keyasint,omitempty"`
	Resize     *resizeBody     `cbor:"11,keyasint,omitempty"`
	InputState *inputStateBody `cbor:"12,keyasint,omitempty"`
}

type helloBody struct {
	Version uint8   `cbor:"1,keyasint"`
	Job     uint64  `cbor:"2,keyasint"`
	Shim    proc.ID `cbor:"3,keyasint"`
	Stops   bool    `cbor:"300,keyasint,omitempty"` // the shim sends the grace signal at a stop
}

type statusBody struct {
	Phase     Phase      `cbor:"1,keyasint"`
	Job       proc.ID    `cbor:"2,keyasint"`
	StartedAt int64      `cbor:"3,keyasint"`
	Output    int64      `cbor:"4,keyasint"` // length of the output
	Killing   model.Kill `cbor:"5,keyasint"`

	MaxRuntime time.Duration `cbor:"6,keyasint"`
	Since      uptime        `cbor:"980,keyasint,omitempty"`
	Warned     bool          `cbor:"981,keyasint,omitempty"`
	Expiring   bool          `cbor:"982,keyasint,omitempty"`
}

// extendBody raises the time limit of the job, which counts from its start. Shorter limits have no
// effect.
type extendBody struct {
	MaxRuntime time.Duration `cbor:"1,keyasint"`
	// Since moves that start back to the one of another rank. Later times have no effect.
	Since uptime `cbor:"980,keyasint,omitempty"`
	Warn  bool   `cbor:"981,keyasint,omitempty"` // see Handle.Warn
}

// consumedBody reports how much output was read, so that the job can write more. Lower offsets have
// no effect.
type consumedBody struct {
	Offset int64 `cbor:"1,keyasint"`
}

// openInputBody starts the input of a writer on this connection. A writer with a higher number
// takes the input over; the same number means that the writer has reconnected.
type openInputBody struct {
	Writer uint64 `cbor:"1,keyasint"`
}

// inputBody is a part of the job's input. The shim skips bytes that it has accepted before. A gap,
// or data beyond the limit, ends the connection.
type inputBody struct {
	Offset int64  `cbor:"1,keyasint"`
	Data   []byte `cbor:"2,keyasint"`
	// Raw is the length of the data if it follows the message, see inputStateBody.Raw.
	Raw int `cbor:"3,keyasint,omitempty"`
}

// endInputBody marks the end of the input. It has no effect on a terminal.
type endInputBody struct {
	Offset int64 `cbor:"1,keyasint"`
}

type resizeBody struct {
	Cols uint16 `cbor:"1,keyasint"`
	Rows uint16 `cbor:"2,keyasint"`
}

// Codes of an inputStateBody. The shim closes the connection after sending one.
const (
	inputTaken = "taken" // a writer with a higher number has taken over
	inputGone  = "gone"  // the input is closed
)

type inputStateBody struct {
	Writer   uint64 `cbor:"1,keyasint"` // the highest number so far
	Accepted int64  `cbor:"2,keyasint"` // the shim has everything before this offset
	Written  int64  `cbor:"3,keyasint"` // everything before this offset was written to the process
	Limit    int64  `cbor:"4,keyasint"` // input must end before this offset
	Ended    bool   `cbor:"5,keyasint"` // the end of the input was received
	Code     string `cbor:"6,keyasint,omitempty"`
	// Raw permits up to rawChunk bytes of input after a message instead of in it. Encoding and
	// decoding would copy them four times.
	Raw bool `cbor:"7,keyasint,omitempty"`
}

type problemBody struct {
	Text   string       `cbor:"1,keyasint"`
	Origin model.Origin `cbor:"2,keyasint"`
}

// Phase is the phase of a job.
type Phase uint8

// The phases. The numbers are part of the protocol.
const (
	Starting Phase = 1 // the shim is being started
	Running  Phase = 2
	Ended    Phase = 3 // the result is on disk
)

func (p Phase) String() string {
	switch p {
	case Starting:
		return "starting"
	case Running:
		return "running"
	case Ended:
		return "ended"
	}
	return "phase " + strconv.Itoa(int(p))
}

// Status is the state of a job at some time.
type Status struct {
	Phase     Phase
	Job       proc.ID   // the main process; zero for a hold, and before it runs
	StartedAt time.Time // zero before it runs
	Output    int64     // length of the output so far
	Killing   model.Kill

	MaxRuntime time.Duration // time limit that the shim enforces, from the start of the job; 0: none
	Warned     bool          // the job has received its grace signal
	Expiring   bool          // the grace signal for its time limit is due

	since uptime // from which the limit counts; 0 before the job runs, and from an older shim
}

func (s Status) body() *statusBody {
	return &statusBody{Phase: s.Phase, Job: s.Job, StartedAt: wallNS(s.StartedAt), Output: s.Output, Killing: s.Killing, MaxRuntime: s.MaxRuntime,
		Since: s.since, Warned: s.Warned, Expiring: s.Expiring}
}

func (b statusBody) status() Status {
	return Status{Phase: b.Phase, Job: b.Job, StartedAt: wallTime(b.StartedAt), Output: b.Output, Killing: b.Killing, MaxRuntime: b.MaxRuntime,
		since: b.Since, Warned: b.Warned, Expiring: b.Expiring}
}

func send(conn net.Conn, m message) error {
	if err := conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	if m.Input == nil || m.Input.Raw == 0 {
		return codec.WriteMessage(conn, m, messageLimit)
	}
	data := m.Input.Data
	m.Input = &inputBody{Offset: m.Input.Offset, Raw: m.Input.Raw}
	var head bytes.Buffer
	if err := codec.WriteMessage(&head, m, messageLimit); err != nil {
		return err
	}
	_, err := (&net.Buffers{head.Bytes(), data}).WriteTo(conn)
	return err
}

func receive(conn net.Conn) (message, error) {
	if err := conn.SetReadDeadline(time.Now().Add(readTimeout)); err != nil {
		return message{}, err
	}
	var m message
	err := codec.ReadMessage(conn, &m, messageLimit)
	return m, err
}

// The path of a socket has at most 107 bytes, and that of a job's directory may be longer. So both
// sides open the socket through a file descriptor of the directory.
func socketPath(dir string) (path string, done func(), err error) {
	fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", nil, fmt.Errorf("open %q: %w", dir, err)
	}
	return filepath.Join("/proc/self/fd", strconv.Itoa(fd), socketName), func() { _ = unix.Close(fd) }, nil
}

func listen(dir string) (*net.UnixListener, error) {
	path, done, err := socketPath(dir)
	if err != nil {
		return nil, err
	}
	defer done()
	// The caller has the lock, so an existing socket belongs to a dead shim.
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // the path is invalid after the descriptor is closed
	return l, nil
}

func dial(dir string) (net.Conn, error) {
	path, done, err := socketPath(dir)
	if err != nil {
		return nil, err
	}
	defer done()
	return net.DialTimeout("unix", path, writeTimeout)
}

// clip limits the length of an external text.
func clip(text string) string { return textfmt.Bytes(text, reasonLimit) }
