//go:build cgo && linux

package probe

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock"
)

func TestADriverHasTwoMinutesToStart(t *testing.T) {
	for took, want := range map[time.Duration]error{110 * time.Second: nil, 130 * time.Second: ErrHung} {
		synctest.Test(t, func(t *testing.T) {
			n := newNVML(&mock.Interface{
				InitFunc:                       func() nvml.Return { time.Sleep(took); return nvml.SUCCESS },
				DeviceGetCountFunc:             func() (int, nvml.Return) { return 0, nvml.SUCCESS },
				SystemGetDriverVersionFunc:     func() (string, nvml.Return) { return "570", nvml.SUCCESS },
				SystemGetCudaDriverVersionFunc: func() (int, nvml.Return) { return 12080, nvml.SUCCESS },
			})
			if _, err := (Patient{n}).GPUs(t.Context()); !errors.Is(err, want) || errors.Is(err, ErrStarting) {
				t.Errorf("a start of %v: %v, want %v", took, err, want)
			}
			time.Sleep(took) // the call must return before the bubble ends
		})
	}
}
