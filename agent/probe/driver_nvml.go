//go:build cgo && linux

package probe

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

const (
	// checkEvery is the shortest time between two checks by a new process. It is less than the time
	// between two scans of the agent, so that each of them has one.
	checkEvery = 3 * time.Second
	// checkWait is how long a scan waits for its check. A later result counts for the next scan.
	checkWait = 2 * time.Second
)

// driverState says whether the driver is open, and whether it may be.
type driverState struct {
	// See FollowUpgrades; nil: upgrades are not followed.
	freshInit func() (int, error)
	outdated  func()

	ready atomic.Bool // the library is initialized

	stateMu  sync.Mutex // guards what follows
	inits    int        // calls of nvmlInit that need an nvmlShutdown
	users    int        // calls and watches in progress
	obstacle error      // why new programs cannot use the driver; while there is one, it is closed
	checking bool
	checked  time.Time
	began    time.Time // the last call of nvmlInit
}

// obstacle is a state of the host's driver in which no new program can use a GPU.
type obstacle string

func (o obstacle) Error() string   { return string(o) }
func (o obstacle) Unwrap() []error { return []error{ErrNotReady, ErrAbsent} }

// obstacles has the results of nvmlInit that the steps of an upgrade cause. Others may come from one
// broken GPU, and must not remove the rest.
var obstacles = map[nvml.Return]error{
	nvml.ERROR_LIB_RM_VERSION_MISMATCH: obstacle("the library and the kernel module of the NVIDIA driver differ in version, as after an upgrade; reload the module, or reboot the host"),
	nvml.ERROR_DRIVER_NOT_LOADED:       obstacle("the kernel module of the NVIDIA driver is not loaded; load it with modprobe nvidia"),
	nvml.ERROR_LIBRARY_NOT_FOUND:       obstacle("the library " + libraryName + " of the NVIDIA driver was removed; install the driver again"),
}

// CheckMain prints the result of nvmlInit and returns an exit code. See FollowUpgrades.
func CheckMain() int {
	ret := nvml.ERROR_LIBRARY_NOT_FOUND
	if new(functions).load() == nil {
		ret = nvml.Init()
	}
	fmt.Println(int(ret))
	return 0
}

// open initializes the library if necessary. It may hang, so it must run in the lane of the driver.
func (n *NVML) open() (none struct{}, err error) {
	if err := n.acquire(); err != nil {
		return none, err
	}
	defer n.release()
	if n.ready.Load() {
		return none, nil
	}
	if n.functions != nil {
		if err := n.functions.load(); err != nil {
			return none, err
		}
	}
	n.stateMu.Lock()
	n.began = time.Now()
	n.stateMu.Unlock()
	ret := n.api.Init()
	n.stateMu.Lock()
	defer n.stateMu.Unlock()
	n.checked = time.Now()
	if ret == nvml.ERROR_LIB_RM_VERSION_MISMATCH && n.freshInit != nil {
		n.obstacle = obstacles[ret] // the installed library may be another one by the time that it works
	}
	if ret != nvml.SUCCESS && ret != nvml.ERROR_ALREADY_INITIALIZED {
		return none, n.failed("initialise NVML", ofHost(ret))
	}
	n.inits++
	n.ready.Store(true)
	return none, nil
}

// ifStarting returns ErrStarting in place of an ErrHung soon after the call of nvmlInit, and otherwise err.
func (n *NVML) ifStarting(err error) error {
	n.stateMu.Lock()
	defer n.stateMu.Unlock()
	if errors.Is(err, ErrHung) && time.Since(n.began) < StartWithin {
		return ErrStarting
	}
	return err
}

// using runs f in a lane. The driver is not closed meanwhile.
func using[T any](ctx context.Context, n *NVML, lane string, f func() (T, error)) (T, error) {
	return in(ctx, &n.lanes, lane, func() (value T, err error) {
		if err := n.acquire(); err != nil {
			return value, err
		}
		defer n.release()
		return f()
	})
}

// acquire keeps the driver from being closed until release, or returns the obstacle.
func (n *NVML) acquire() error {
	n.stateMu.Lock()
	defer n.stateMu.Unlock()
	if n.obstacle == nil {
		n.users++
	}
	return n.obstacle
}

// release ends a use. The last one before an obstacle closes the driver, because rmmod fails while
// it is open. That may hang, so release must run in a lane.
func (n *NVML) release() {
	n.stateMu.Lock()
	shutdowns := 0
	if n.users--; n.users == 0 && n.obstacle != nil {
		shutdowns, n.inits = n.inits, 0
		n.ready.Store(false)
	}
	n.stateMu.Unlock()
	for ; shutdowns > 0 && n.has("nvmlShutdown"); shutdowns-- {
		_ = n.api.Shutdown() // nothing else could close it
	}
}

// followUpgrade lets a new process initialize the library, if that is due, and acts on the result.
// That takes as long as nvidia-smi, so it is left out if ctx has no time for both it and a slow GPU, as
// before a job.
func (n *NVML) followUpgrade(ctx context.Context) {
	if deadline, has := ctx.Deadline(); has && time.Until(deadline) < checkWait+patience {
		return
	}
	n.stateMu.Lock()
	loaded := n.ready.Load() || n.obstacle != nil
	due := n.freshInit != nil && loaded && !n.checking && time.Since(n.checked) >= checkEvery
	n.checking = n.checking || due
	n.stateMu.Unlock()
	if !due {
		return
	}
	done := make(chan struct{})
	go func() { // like a call in a lane, it may never return
		defer close(done)
		if ret, err := n.freshInit(); err == nil {
			n.applyCheck(nvml.Return(ret))
		}
		n.stateMu.Lock()
		defer n.stateMu.Unlock()
		n.checking, n.checked = false, time.Now()
	}()
	ctx, cancel := context.WithTimeout(ctx, checkWait)
	defer cancel()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// applyCheck closes or opens the driver, according to the result of nvmlInit in a new process.
func (n *NVML) applyCheck(fresh nvml.Return) {
	n.stateMu.Lock()
	before := n.obstacle
	n.obstacle = obstacles[fresh]
	n.users++ // for release, which closes the driver if nothing else uses it
	n.stateMu.Unlock()
	n.release()
	if before == nil || fresh != nvml.SUCCESS {
		return
	}
	if _, err := in(context.Background(), &n.lanes, driverLane, n.open); errors.Is(err, ErrAbsent) {
		n.outdated()
	}
}
