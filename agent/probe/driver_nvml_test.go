//go:build cgo && linux

package probe

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock/server"
)

// upgrade is a host whose driver a test upgrades, inside a synctest bubble.
type upgrade struct {
	*NVML
	own, fresh atomic.Int32 // the results of nvmlInit in this process and in a new one
	opened     atomic.Int32
	restarts   atomic.Int32
}

func newUpgrade(t *testing.T) *upgrade {
	s := fleet("dgxh100")
	addHealth(&card(s, 0).Device)
	u := &upgrade{NVML: newTestNVML(t, s)}
	s.EventSetCreateFunc = func() (nvml.EventSet, nvml.Return) { return &mock.EventSet{}, nvml.SUCCESS }
	s.ShutdownFunc = func() nvml.Return { u.opened.Add(-1); return nvml.SUCCESS }
	s.InitFunc = func() nvml.Return {
		if u.own.Load() == 0 {
			u.opened.Add(1)
		}
		return nvml.Return(u.own.Load())
	}
	u.freshInit = func() (int, error) { return int(u.fresh.Load()), nil }
	u.outdated = func() { u.restarts.Add(1) }
	return u
}

// scan returns the error of the first GPU at the next scan.
func (u *upgrade) scan(t *testing.T) error {
	t.Helper()
	time.Sleep(10 * time.Second)
	return gpusOf(t, u)[0].Err
}

func TestAnUpgradeClosesTheDriverAndThenNeedsANewProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUpgrade(t)
		gpusOf(t, u)
		l := listen(t, u.NVML, "GPU-00")
		for _, step := range []nvml.Return{nvml.ERROR_LIBRARY_NOT_FOUND, nvml.ERROR_LIB_RM_VERSION_MISMATCH, nvml.ERROR_DRIVER_NOT_LOADED} {
			u.fresh.Store(int32(step))
			_, used := u.Use(t.Context(), "GPU-00")
			if step == nvml.ERROR_LIBRARY_NOT_FOUND && used != nil {
				t.Errorf("before the scan: %v", used)
			}
			scanned := u.scan(t)
			_, used = u.Use(t.Context(), "GPU-00")
			<-l.over
			for _, err := range []error{scanned, used, l.err} {
				if !errors.Is(err, ErrNotReady) || errors.Is(err, ErrLost) || errors.Is(err, ErrNotInstalled) {
					t.Errorf("result %d: %v", step, err)
				}
			}
			if u.opened.Load() != 0 || u.restarts.Load() != 0 {
				t.Errorf("result %d: open %d times, %d restarts", step, u.opened.Load(), u.restarts.Load())
			}
		}
		u.fresh.Store(0)
		u.own.Store(int32(nvml.ERROR_LIB_RM_VERSION_MISMATCH))
		if err := u.scan(t); !errors.Is(err, ErrNotReady) || u.restarts.Load() != 1 {
			t.Errorf("after the reload: %v, %d restarts", err, u.restarts.Load())
		}
	})
}

func TestAScanBeforeAJobStartsNoProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUpgrade(t)
		gpusOf(t, u)
		u.freshInit = func() (int, error) { t.Error("a check delays the job"); return 0, nil }
		time.Sleep(checkEvery)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if gpus, err := u.GPUs(ctx); err != nil || gpus[0].Err != nil {
			t.Errorf("%+v, %v", gpus, err)
		}
	})
}

func TestAnUpgradeThatIsUndoneNeedsNoNewProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUpgrade(t)
		u.own.Store(int32(nvml.ERROR_LIB_RM_VERSION_MISMATCH))
		if _, err := u.GPUs(t.Context()); !errors.Is(err, ErrNotReady) || !errors.Is(err, ErrAbsent) {
			t.Errorf("without known GPUs: %v", err)
		}
		u.own.Store(0)
		if err := u.scan(t); err != nil || u.restarts.Load() != 0 || u.opened.Load() != 1 {
			t.Errorf("%v, %d restarts, open %d times", err, u.restarts.Load(), u.opened.Load())
		}
	})
}

func TestACheckWithoutAClearResultRemovesNoGPU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUpgrade(t)
		gpusOf(t, u)
		hang := make(chan struct{})
		defer close(hang)
		var hanging atomic.Int32
		for name, check := range []func() (int, error){
			func() (int, error) { return int(nvml.ERROR_GPU_IS_LOST), nil },
			func() (int, error) { return 0, errors.New("fork: no memory") },
			func() (int, error) { hanging.Add(1); <-hang; return 0, nil },
		} {
			u.freshInit = check
			if err := errors.Join(u.scan(t), u.scan(t)); err != nil {
				t.Errorf("check %d: %v", name, err)
			}
		}
		if hanging.Load() != 1 {
			t.Errorf("%d checks hang", hanging.Load())
		}
	})
}

func TestAnErrorOfTheHostIsNoLostGPU(t *testing.T) {
	for name, fail := range map[string]func(*server.Server){
		"init": func(s *server.Server) { s.InitFunc = func() nvml.Return { return nvml.ERROR_IRQ_ISSUE } },
		"count": func(s *server.Server) {
			s.DeviceGetCountFunc = func() (int, nvml.Return) { return 0, nvml.ERROR_GPU_IS_LOST }
		},
	} {
		s := fleet("dgxa100")
		s.DeviceGetHandleByUUIDFunc = func(string) (nvml.Device, nvml.Return) { return nil, nvml.ERROR_GPU_IS_LOST }
		fail(s)
		n := newTestNVML(t, s)
		_, listed := n.GPUs(t.Context())
		_, read := n.State(t.Context(), "GPU-00")
		for _, err := range []error{listed, read} {
			if err == nil || errors.Is(err, ErrLost) {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}
