package session

import (
	"errors"
	"net"
	"testing"
)

func TestOneUserCannotUseUpTheStreamsOfAHost(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1, _ := attached(t, w)
		var streams []net.Conn
		open := func(user string) error {
			conn, err := c1.hub.OpenStreamFor(t.Context(), "box", user)
			if err == nil {
				streams = append(streams, conn)
				echoText(t, conn, user)
			}
			return err
		}
		var err error
		for err == nil {
			err = open("ann")
		}
		if !errors.Is(err, ErrTooManyStreams) || len(streams) != maxStreams*4/5 {
			t.Errorf("after %d streams: %v", len(streams), err)
		}
		_ = streams[0].Close()
		for _, user := range []string{"ann", "bob"} {
			if err := open(user); err != nil {
				t.Errorf("%s: %v", user, err)
			}
		}
		for _, conn := range streams {
			_ = conn.Close()
		}
	})
}
