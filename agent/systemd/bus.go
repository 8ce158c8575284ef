package systemd

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file sends one fixed request in the format of the D-Bus specification. A library for D-Bus
// would add to the start and the memory of every shim.

const (
	systemBus = "/run/dbus/system_bus_socket"
	// busTimeout is short, because the bus stops during a shutdown, and systemctl does not need it.
	busTimeout = 250 * time.Millisecond
	// maxMessage is far above the size of the expected responses.
	maxMessage = 4096
)

// Constants of the specification.
const (
	methodCall, methodReturn, signalMessage = 1, 2, 4
	noAutoStart                             = 2
	headerBytes                             = 16
	// variantZero is a variant with the uint32 0, in both byte orders.
	variantZero = "\x01u\x00\x00\x00\x00\x00\x00"
)

// hasNoJobs reports whether systemd responds on a bus that its job queue is empty. The property
// NJobs is the size of the table that systemctl list-jobs prints. After any failure, it is false.
func hasNoJobs(socket string) bool {
	conn, err := net.DialTimeout("unix", socket, busTimeout)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	return conn.SetDeadline(time.Now().Add(busTimeout)) == nil && readsNoJobs(conn)
}

func readsNoJobs(bus io.ReadWriter) bool {
	const daemon, manager = "org.freedesktop.DBus", "org.freedesktop.systemd1"
	_, err := bus.Write(slices.Concat(
		fmt.Appendf(nil, "\x00AUTH EXTERNAL %x\r\nBEGIN\r\n", strconv.Itoa(os.Geteuid())),
		call(1, daemon, "/org/freedesktop/DBus", daemon, "Hello"),
		call(2, manager, "/org/freedesktop/systemd1", daemon+".Properties", "Get", manager+".Manager", "NJobs")))
	if err != nil {
		return false
	}
	in := bufio.NewReader(bus)
	if line, err := in.ReadString('\n'); err != nil || !strings.HasPrefix(line, "OK ") {
		return false
	}
	// The bus responds to Hello before it forwards the second call.
	_, connected := readReturn(in)
	if !connected {
		return false
	}
	body, _ := readReturn(in)
	return body == variantZero
}

// call returns the message that calls a method with strings as its arguments.
func call(serial uint32, destination, path, iface, method string, args ...string) []byte {
	var fields, body []byte
	for _, arg := range args {
		body = appendString(body, arg)
	}
	for _, f := range []struct {
		code, kind byte
		value      string
	}{{1, 'o', path}, {2, 's', iface}, {3, 's', method}, {6, 's', destination}} {
		fields = appendString(append(pad(fields, 8), f.code, 1, f.kind, 0), f.value)
	}
	fields = append(pad(fields, 8), 8, 1, 'g', 0, byte(len(args))) // the signature
	fields = append(fields, strings.Repeat("s", len(args))+"\x00"...)
	header := []byte{'l', methodCall, noAutoStart, 1}
	for _, n := range []uint32{uint32(len(body)), serial, uint32(len(fields))} {
		header = binary.LittleEndian.AppendUint32(header, n)
	}
	return slices.Concat(header, pad(fields, 8), body)
}

func appendString(b []byte, s string) []byte {
	return append(binary.LittleEndian.AppendUint32(pad(b, 4), uint32(len(s))), s+"\x00"...)
}

// pad appends zeros up to a multiple of n, which is a power of two.
func pad(b []byte, n int) []byte { return append(b, make([]byte, -len(b)&(n-1))...) }

// readReturn skips signals, and returns the body of the next message if that is a successful response.
func readReturn(in io.Reader) (body string, ok bool) {
	for {
		var header [headerBytes]byte
		if _, err := io.ReadFull(in, header[:]); err != nil {
			return "", false
		}
		var order binary.ByteOrder = binary.LittleEndian
		if header[0] == 'B' {
			order = binary.BigEndian
		}
		bodyBytes, fieldBytes := order.Uint32(header[4:]), order.Uint32(header[12:])
		if max(bodyBytes, fieldBytes) > maxMessage {
			return "", false
		}
		start := (fieldBytes + 7) &^ 7
		rest := make([]byte, start+bodyBytes)
		if _, err := io.ReadFull(in, rest); err != nil {
			return "", false
		}
		switch header[1] {
		case signalMessage:
		case methodReturn:
			return string(rest[start:]), true
		default:
			return "", false
		}
	}
}
