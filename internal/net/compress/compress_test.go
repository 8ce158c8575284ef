package compress

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/zstd"
)

var text = bytes.Repeat([]byte("loss 0.25 step 1"), 1<<16)

func TestCompressionFollowsTheRateOfTheLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Link
		for _, phase := range []struct{ megabits, least, most int }{{5, 40, 40}, {10_000, 16, 17}, {1000, 0, 0}, {5, 38, 40}, {200, 40, 40}} {
			n := 0
			for range 40 {
				if _, packed := l.Pack(text); packed {
					n++
				}
				time.Sleep(time.Duration(8*len(text)/phase.megabits) * time.Microsecond)
			}
			if n < phase.least || n > phase.most {
				t.Errorf("%d of 40 blocks are compressed, want %+v", n, phase)
			}
		}
	})
}

func TestASlowCPUIsNoSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Link
		l.update(burst, 1)
		time.Sleep(time.Minute)
		l.update(0, -1)
		if l.Slow() {
			t.Error("the link counts as slow, although compression took all the time")
		}
	})
}

func TestRandomDataTravelsUnchanged(t *testing.T) {
	block := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(block)
	if got, packed := new(Link).Pack(block); packed || !bytes.Equal(got, block) {
		t.Errorf("%d random bytes became %d", len(block), len(got))
	}
}

func TestSendersShareTheMemoryOfOneEncoder(t *testing.T) {
	random := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	first, _ := encode(text)
	encode(random)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	var senders sync.WaitGroup
	for range 8 {
		senders.Go(func() {
			encode(random)
			encode(text[16:])
		})
	}
	senders.Wait()
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > 1<<20 {
		t.Errorf("16 blocks have allocated %d bytes", n)
	}
	if got, err := Unpack(first, len(text)); err != nil || !bytes.Equal(got, text) {
		t.Errorf("later blocks have changed the first one: %v", err)
	}
	runtime.GC()
	if shared.packer.Value() != nil {
		t.Error("an unused encoder keeps its memory")
	}
}

// streamed returns a frame that does not declare its size.
func streamed(t *testing.T, window int, blocks ...[]byte) []byte {
	var out bytes.Buffer
	e, err := zstd.NewWriter(&out, zstd.WithWindowSize(window), zstd.WithEncoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range blocks {
		_, _ = e.Write(block) // Close returns the error
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func TestUnpackIsBounded(t *testing.T) {
	whole, _ := encode(text)
	for _, packed := range [][]byte{whole, streamed(t, maxWindow, text)} {
		if got, err := Unpack(packed, len(text)); err != nil || !bytes.Equal(got, text) {
			t.Errorf("a block at the limit: %d bytes, %v", len(got), err)
		}
		if _, err := Unpack(packed, len(text)-1); err == nil {
			t.Error("a block of one byte above the limit is accepted")
		}
	}
	for name, packed := range map[string][]byte{
		"a long frame":   streamed(t, window, slices.Repeat([][]byte{text}, 64)...),
		"many frames":    bytes.Repeat(whole, 64),
		"many streams":   bytes.Repeat(streamed(t, window, text[:200_000]), 320),
		"a large window": streamed(t, 2*maxWindow, text),
		"half a frame":   whole[:len(whole)/2],
		"plain text":     text,
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Unpack(packed, len(text))
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; err == nil || used > 8<<20 {
			t.Errorf("%s: error %v after %d bytes of memory; want an error within 8 MiB", name, err, used)
		}
	}
}

// server accepts only text, and records which requests were compressed.
type server struct {
	old    bool
	packed []bool
}

func (s *server) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	body, err := io.ReadAll(r.Body)
	s.packed = append(s.packed, len(body) < len(text))
	if err == nil && !s.old {
		Accept(w.Header())
		body, err = UnpackBody(r.Header, body, len(text))
	}
	if !bytes.Equal(body, text) {
		w.WriteHeader(http.StatusBadRequest)
	}
	return w.Result(), err
}

func TestUploadsSucceedWhileTheVersionOfTheServerChanges(t *testing.T) {
	transport := new(Transport)
	for i, want := range []server{
		{true, []bool{false}}, {false, []bool{false}}, {false, []bool{true}}, {true, []bool{true, false}}, {true, []bool{false}},
	} {
		s := &server{old: want.old}
		transport.Next = s
		resp, err := transport.RoundTrip(httptest.NewRequestWithContext(WithObject(t.Context(), text), http.MethodPut, "/", bytes.NewReader(text)))
		if err != nil || resp.StatusCode != http.StatusOK || !slices.Equal(s.packed, want.packed) {
			t.Errorf("upload %d: %v, %v; compressed: %v, want %v", i, resp, err, s.packed, want.packed)
		}
	}
}

func TestAResponseIsCompressedOnlyOnRequest(t *testing.T) {
	for accepted, want := range map[string]bool{"": false, "gzip": false, "zstd;q=0": false, "gzip, zstd": true} {
		w := httptest.NewRecorder()
		body := new(Link).PackResponse(w, &http.Request{Header: http.Header{headerAccept: {accepted}}}, text)
		if got, err := UnpackBody(w.Header(), body, len(text)); err != nil || !bytes.Equal(got, text) || (len(body) < len(text)) != want {
			t.Errorf("%q: %d bytes, %v; want compression: %v", accepted, len(body), err, want)
		}
	}
}
