package links

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	laptopIP = "10.78.0.2"
	// maxPacket exceeds the largest TCP segment of 64 KiB with its headers.
	maxPacket = 1 << 17
	// maxInFlight limits the packets in transit in each direction. That many full-size packets
	// exceed any TCP window.
	maxInFlight = 30_000
)

// conditions describe both directions of a link. The zero value is a perfect link.
type conditions struct {
	roundTrip time.Duration
	loss      float64 // probability that a packet is dropped
	mbit      int     // per second; 0: unlimited
}

// lane is one direction of a link.
type lane struct {
	seed uint64

	mu     sync.Mutex // guards the fields below
	now    conditions
	random *rand.Rand
}

// set changes the conditions for subsequent packets. It also reseeds the random generator, so the
// pattern of packet losses is repeatable.
func (l *lane) set(c conditions) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.now, l.random = c, rand.New(rand.NewPCG(l.seed, 0))
}

// drawFate decides what happens to the next packet.
func (l *lane) drawFate() (delay time.Duration, lost bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.now.roundTrip / 2, l.now.loss > 0 && l.random.Float64() < l.now.loss
}

// carry copies packets in order until a read fails. Each read and write is one packet.
func (l *lane) carry(to io.Writer, from io.Reader) {
	type packet struct {
		data    []byte
		arrives time.Time
	}
	flying := make(chan packet, maxInFlight)
	go func() {
		defer close(flying)
		buffer := make([]byte, maxPacket)
		for {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			if delay, lost := l.drawFate(); !lost {
				flying <- packet{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
			}
		}
	}()
	for p := range flying {
		time.Sleep(time.Until(p.arrives))
		_, _ = to.Write(p.data) // a device that is down drops the packet
	}
}

// wan is the link between the laptop and the switch: two TUN devices, and a lane in each direction.
type wan struct {
	shell     func(context.Context, string) error
	near, far *os.File // the devices at the switch and in the laptop
	up, down  lane
	carriers  sync.WaitGroup
}

// openTUN creates a device that passes large TCP segments whole, which saves most of the CPU time.
func openTUN(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	err = errors.Join(unix.IoctlIfreq(fd, unix.TUNSETIFF, request), unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create the TUN device %q: %w", name, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

// startWAN creates the switch with its machines, and the laptop behind a perfect link.
func startWAN(ctx context.Context, c *cluster, near []string) (*wan, error) {
	w := &wan{shell: c.shell, up: lane{seed: 1}, down: lane{seed: 2}}
	var err error
	if w.near, err = openTUN(client); err != nil {
		return nil, err
	}
	if w.far, err = openTUN("wan0"); err != nil {
		return nil, errors.Join(err, w.near.Close())
	}
	w.carriers.Go(func() { w.up.carry(w.near, w.far) })
	w.carriers.Go(func() { w.down.carry(w.far, w.near) })

	// Every machine uses CUBIC, Linux's default congestion control. TCP metrics are not cached, so
	// earlier connections do not affect later ones.
	const route = `
		ip -n %[1]s route add default via %[2]s congctl cubic
		nsenter --net=/run/netns/%[1]s sh -c 'echo 1 >/proc/sys/net/ipv4/tcp_no_metrics_save'`
	err = c.shell(ctx, fmt.Sprintf(`echo 1 >/proc/sys/net/ipv4/ip_forward
		ip link add switch address 02:00:00:00:00:01 up type bridge
		ip address add 10.77.0.254/24 dev switch
		ip address add 10.78.0.1/24 dev %[1]s
		ip link set %[1]s up txqueuelen %[3]d
		ip netns add %[1]s
		ip link set wan0 netns %[1]s
		ip -n %[1]s address add %[2]s/24 dev wan0
		ip -n %[1]s link set wan0 up txqueuelen %[3]d
		ip -n %[1]s link set lo up`, client, laptopIP, maxInFlight)+fmt.Sprintf(route, client, "10.78.0.1"))
	for _, machine := range near {
		err = errors.Join(err, c.connect(ctx, machine), c.shell(ctx, fmt.Sprintf(route, machine, "10.77.0.254")))
	}
	if err != nil {
		return nil, errors.Join(err, w.close())
	}
	return w, nil
}

// set changes the conditions of the link.
func (w *wan) set(ctx context.Context, c conditions) error {
	queue, segments := "pfifo", 65535
	if c.mbit > 0 { // the queue holds 100 ms of data, like a home router's buffer
		queue = fmt.Sprintf("tbf rate %dmbit burst %d latency 100ms", c.mbit, max(750*c.mbit, 4000))
	}
	// Turn off segmentation offload. Otherwise, one loss would drop up to 45 packets.
	if c.loss > 0 {
		segments = 1
	}
	w.up.set(c)
	w.down.set(c)
	return w.shell(ctx, fmt.Sprintf(`tc qdisc replace dev %[1]s root %[2]s
		tc -n %[1]s qdisc replace dev wan0 root %[2]s
		ip link set %[1]s gso_max_segs %[3]d
		ip -n %[1]s link set wan0 gso_max_segs %[3]d`, client, queue, segments))
}

// ping returns the time that the laptop takes to refuse a connection, which is one round trip.
func (w *wan) ping(ctx context.Context) (time.Duration, error) {
	dialer, begun := net.Dialer{Timeout: 10 * time.Second}, time.Now()
	conn, err := dialer.DialContext(ctx, "tcp", laptopIP+":1")
	switch {
	case err == nil:
		return 0, errors.Join(errors.New("the laptop accepted a connection on a closed port"), conn.Close())
	case !errors.Is(err, syscall.ECONNREFUSED):
		return 0, err
	}
	return time.Since(begun), nil
}

func (w *wan) close() error {
	defer w.carriers.Wait()
	return errors.Join(w.near.Close(), w.far.Close())
}
