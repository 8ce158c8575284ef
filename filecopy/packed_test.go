package filecopy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"testing"

	"rcd/internal/net/compress"
)

// noise returns the first bytes of a fixed sequence that does not compress.
func noise(size int) string {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return string(data)
}

func encoded(k kind, payload []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{byte(k)}, uint32(len(payload))), payload...)
}

// linkWith returns a link that receives these bytes.
func linkWith(t *testing.T, input []byte) *link {
	here, _ := net.Pipe()
	l := newLink(here)
	t.Cleanup(func() { l.close(nil) })
	l.in.Reset(bytes.NewReader(input))
	return l
}

func TestMessagesAreCompressedOnlyForASideThatAcceptsIt(t *testing.T) {
	payloads := [][]byte{nil, make([]byte, blockSize), []byte(noise(blockSize)), make([]byte, maxMessage), []byte("small"), make([]byte, 5000)}
	var plain []byte
	for _, p := range payloads {
		plain = append(plain, encoded(kindData, p)...)
	}
	for alive, want := range map[string]bool{"": false, acceptsPacked: true} {
		sender := linkWith(t, append(encoded(kindAlive, []byte(alive)), encoded(kindWant, nil)...))
		if _, _, err := sender.receive(nil); err != nil {
			t.Fatal(err)
		}
		sent := sender.pack(slices.Clone(plain))
		if (len(sent) < len(plain)) != want {
			t.Errorf("after %q, %d bytes travel as %d; want compression: %v", alive, len(plain), len(sent), want)
		}
		receiver := linkWith(t, sent)
		for i, p := range payloads {
			if k, got, err := receiver.receive(nil); err != nil || k != kindData || !bytes.Equal(got, p) {
				t.Errorf("after %q, message %d has type %d and %d of %d bytes: %v", alive, i, k, len(got), len(p), err)
			}
		}
	}
}

func TestInvalidCompressedMessagesAreRejected(t *testing.T) {
	large := encoded(kindData, make([]byte, maxMessage))
	for name, contents := range map[string][]byte{"too large": large, "incomplete": large[:5000], "empty": nil} {
		packed, _ := new(compress.Link).Pack(contents)
		if _, _, err := linkWith(t, encoded(kindPacked, packed)).receive(nil); !errors.Is(err, errMessage) {
			t.Errorf("%s: got %v, want %v", name, err, errMessage)
		}
	}
}
