package agent

import (
	"fmt"
	"strings"

	"rcd/internal/testing/await"
	"rcd/wire"
)

// awaitResizeHandler resizes the terminal until docker forwards size changes to a container that prints them.
//
// After a container starts, docker sends the current size once, and only then handles SIGWINCH. It misses
// a resize between these steps. The first size to arrive may be the initial one, so this waits for two.
func (s *testClient) awaitResizeHandler() {
	s.t.Helper()
	for _, rows := range []uint16{41, 42} {
		size := wire.StreamResize{Rows: rows, Cols: 200}
		await.True(s.t, fmt.Sprintf("a size with %d rows", rows), func() bool {
			if output, _, _ := s.state(); strings.Contains(output, fmt.Sprintf("x%d\r\n", rows)) {
				return true
			}
			size.Cols++ // an unchanged size raises no signal
			if err := wire.WriteFrame(s.conn, wire.ResizeFrame(1, size)); err != nil {
				s.t.Fatal(err)
			}
			return false
		})
	}
}
