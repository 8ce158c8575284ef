package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"rcd/client"
	"rcd/internal/net/overload"
	"rcd/wire"
)

const (
	// resolveTimeout limits the lookup of a name. A name that takes longer counts as unresolved.
	resolveTimeout = 2 * time.Second
	// startResolveTimeout replaces it where the lookup delays a step, and the address is correct in either case.
	startResolveTimeout = 200 * time.Millisecond
	// addressTimeout limits the wait for a host to report its address.
	addressTimeout = 30 * time.Second
	// hostsAtOnce hides the round trips, and leaves a controller time for other clients.
	hostsAtOnce = 8
)

// lookUpHost resolves a name; without dns, only by /etc/hosts. It is replaced in tests.
var lookUpHost = func(ctx context.Context, name string, dns bool) ([]netip.Addr, error) {
	resolver := net.DefaultResolver
	if !dns {
		resolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }}
	}
	return resolver.LookupNetIP(ctx, "ip", name)
}

// ReplaceUnresolved replaces the names of the job's hosts by their addresses, unless they resolve. The names of
// hosts in rc need not be known to DNS. Other names stay, and so do all outside of a job.
// own are the hosts of the job, by rank.
func (c *Process) ReplaceUnresolved(ctx context.Context, hosts, own []string) error {
	if c.masterAddress() == "" {
		return nil
	}
	unresolved := make([]bool, len(own))
	var lookups errgroup.Group
	lookups.SetLimit(hostsAtOnce)
	for rank, name := range own {
		lookups.Go(func() error {
			unresolved[rank] = slices.Contains(hosts, name) && !resolvesForJob(ctx, name, c.masterAddress())
			return nil
		})
	}
	_ = lookups.Wait() // none fails
	var ranks []int
	for rank := range own {
		if unresolved[rank] {
			ranks = append(ranks, rank)
		}
	}
	addresses, err := c.hostAddresses(ctx, ranks)
	for i, host := range hosts {
		if at := slices.Index(ranks, slices.Index(own, host)); at >= 0 {
			hosts[i] = cmp.Or(addresses[at], host)
		}
	}
	return err
}

// masterAddress returns the address of the job's first host, or "" outside of a job. Scripts often set MASTER_ADDR
// themselves, but not the other two.
func (c *Process) masterAddress() string {
	if c.Getenv("RC_JOB_ID") == "" {
		return ""
	}
	return cmp.Or(c.Getenv(masterAddrEnv), c.Getenv("PET_MASTER_ADDR"), c.Getenv("MASTER_ADDR"))
}

// addMasterAddress sets MASTER_ADDR for tasks that could not reach the first host by its name. Without it, Lightning
// connects to the first name in SLURM_NODELIST. submitit always does, and fails if the variable is set.
func (c *Process) addMasterAddress(ctx context.Context, env variables, firstHost string) {
	master := c.masterAddress()
	if env["MASTER_ADDR"] != "" || env["SUBMITIT_EXECUTOR"] != "" || master == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, startResolveTimeout)
	defer cancel()
	if !resolvesForJob(ctx, firstHost, master) {
		env["MASTER_ADDR"] = master
	}
}

// resolvesForJob reports whether the hosts of a job can reach each other by a name. Many systems resolve their own
// name to a loopback address, which works only if the whole job is on this machine.
func resolvesForJob(ctx context.Context, name, master string) bool {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	first, _ := netip.ParseAddr(master)
	machine, _ := os.Hostname()
	short := func(name string) string { return strings.ToLower(name[:strings.IndexByte(name+".", '.')]) }
	// If the job is on this machine, DNS would know any other name as that of another machine.
	found, _ := lookUpHost(ctx, name, !first.IsLoopback() || short(name) == short(machine))
	return slices.ContainsFunc(found, func(a netip.Addr) bool { return !a.IsLoopback() || first.IsLoopback() })
}

// hostAddresses returns the addresses of some hosts of the job in which the command runs. After an error, some are "".
// The cluster stores only that of rank 0, so each other host runs rc slurm address.
func (c *Process) hostAddresses(ctx context.Context, ranks []int) ([]string, error) {
	addresses := make([]string, len(ranks))
	for i, rank := range ranks {
		if rank == 0 {
			addresses[i] = c.masterAddress()
		}
	}
	if !slices.ContainsFunc(ranks, func(rank int) bool { return rank > 0 }) {
		return addresses, nil
	}
	api, err := c.OwnJobClient()
	if api == nil {
		return addresses, cmp.Or(err, client.ErrNotInJob)
	}
	defer api.Close()
	ctx, cancel := overload.WithTimeout(ctx, addressTimeout)
	defer cancel()
	view, err := OwnJobView(ctx, api)
	if err != nil {
		return addresses, err
	}
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(hostsAtOnce)
	for i, rank := range ranks {
		if rank > 0 && rank < len(view.Ranks) {
			requests.Go(func() (err error) {
				addresses[i], err = requestAddress(ctx, api, &view.Ranks[rank], c.masterAddress())
				return err
			})
		}
	}
	return addresses, requests.Wait()
}

// requestAddress runs rc slurm address on the host of a rank.
func requestAddress(ctx context.Context, api *client.Client, rank *wire.Job, master string) (string, error) {
	started, err := api.Submit(ctx, client.SubmitOptions{Job: rank.ID, Submitter: rank.Submitter, Command: []string{"rc", "slurm", "address", master}})
	if err != nil {
		return "", err
	}
	var out strings.Builder
	if err := api.Logs(ctx, started.ID, &out, true); err != nil {
		return "", err
	}
	address, err := netip.ParseAddr(strings.TrimSpace(out.String()))
	if err != nil {
		return "", fmt.Errorf("host %s has not reported its address; see rc describe %s", rank.Host(), started.ID)
	}
	return address.String(), nil
}

// PrintAddress prints the address from which this host reaches the one in its argument.
func (c *Process) PrintAddress(ctx context.Context) error {
	if len(c.Args) != 1 {
		return errors.New("one address is needed; only scontrol and srun run this command")
	}
	address, err := addressTowards(ctx, c.Args[0])
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(c.Stdout, address)
	return err
}

// addressTowards returns the address from which this host reaches another one.
func addressTowards(ctx context.Context, other string) (string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "udp", net.JoinHostPort(other, "9")) // chooses a route, and sends nothing
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	return conn.LocalAddr().(*net.UDPAddr).IP.String(), nil
}
