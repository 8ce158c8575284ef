package shim

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"rcd/model"
)

func TestRawInputOfACopyArrivesOnceAndInOrder(t *testing.T) {
	t.Parallel()
	order := on(t, model.StdioPipe, job(t, "exec sha256sum"))
	order.Spec.Kind = model.KindCopy
	h := start(t, order)
	data := make([]byte, 5*bulkBuffer+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // it cannot fail
	in := input(t, h, 1)
	write(t, in, 0, data[:3*bulkBuffer])
	in.Close()
	in = input(t, h, 2)
	write(t, in, 0, data)
	if err := in.CloseInput(in.Next()); err != nil {
		t.Fatal(err)
	}
	wantEnd(t, await(t, h), model.EndExited, 0, "")
	if all, _, _ := output(t, h); !strings.HasPrefix(all, fmt.Sprintf("%x", sha256.Sum256(data))) {
		t.Errorf("the process received other bytes: %q", all)
	}
	in.Close()
	if !in.state.Raw {
		t.Error("the shim has not permitted raw input")
	}
}
