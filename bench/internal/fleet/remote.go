package fleet

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"time"

	"rcd/internal/clock"
	"rcd/internal/net/pki"
)

// reconnectPoll is how often AwaitReconnect checks the hosts. It limits the precision of the
// measured reconnect time.
const reconnectPoll = 2 * time.Millisecond

// Serve runs a fleet for one Remote, which connects to a Unix socket. It returns when that connection ends.
func Serve(socket string) error {
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	conn, err := listener.Accept()
	if err := errors.Join(err, listener.Close()); err != nil {
		return err
	}
	server := rpc.NewServer()
	if err := server.Register(new(Service)); err != nil {
		return err
	}
	server.ServeConn(conn)
	return nil
}

// Service implements the methods of Remote for package rpc.
type Service struct {
	fleet         Fleet
	stopFinishing func() int
}

// ConnectArgs are the arguments of Service.Connect.
type ConnectArgs struct {
	Addresses  []string
	Pin, Token string
	Devices    int
}

// Connect implements Remote.Connect.
func (s *Service) Connect(args ConnectArgs, _ *bool) error {
	pin, err := pki.ParsePin(args.Pin)
	if err != nil {
		return err
	}
	return s.fleet.Connect(context.Background(), Cluster{Addresses: args.Addresses, Pin: pin, Token: args.Token}, args.Devices)
}

// FinishJobs implements Remote.FinishJobs.
func (s *Service) FinishJobs(period time.Duration, _ *bool) error {
	s.stopFinishing = s.fleet.FinishJobs(context.Background(), period)
	return nil
}

// StopFinishing implements Remote.StopFinishing.
func (s *Service) StopFinishing(_ bool, ended *int) error {
	*ended = s.stopFinishing()
	return nil
}

// Totals implements Remote.Totals.
func (s *Service) Totals(_ bool, totals *Totals) error {
	*totals = s.fleet.Totals()
	return nil
}

// AwaitArgs are the arguments of Service.AwaitReconnect.
type AwaitArgs struct {
	Since Totals
	Limit time.Duration
}

// AwaitReconnect implements Remote.AwaitReconnect.
func (s *Service) AwaitReconnect(args AwaitArgs, back *bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), args.Limit)
	defer cancel()
	for ctx.Err() == nil && !*back {
		*back = s.fleet.Reconnected(args.Since)
		_ = clock.Sleep(ctx, reconnectPoll) // the loop checks ctx
	}
	return nil
}

// Remote controls the fleet of a simhosts process.
type Remote struct{ client *rpc.Client }

// Dial connects to the socket of a simhosts process.
func Dial(socket string) (*Remote, error) {
	client, err := rpc.Dial("unix", socket)
	if err != nil {
		return nil, err
	}
	return &Remote{client: client}, nil
}

// Close ends the process.
func (r *Remote) Close() error { return r.client.Close() }

func call[Reply any](ctx context.Context, r *Remote, method string, args any) (Reply, error) {
	var reply, none Reply
	select {
	case done := <-r.client.Go("Service."+method, args, &reply, nil).Done:
		if done.Error != nil {
			return none, fmt.Errorf("simulated hosts: %w", done.Error)
		}
		return reply, nil
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// Connect is like Fleet.Connect.
func (r *Remote) Connect(ctx context.Context, to Cluster, devices int) error {
	_, err := call[bool](ctx, r, "Connect", ConnectArgs{Addresses: to.Addresses, Pin: to.Pin.String(), Token: to.Token, Devices: devices})
	return err
}

// FinishJobs is like Fleet.FinishJobs, and continues until StopFinishing.
func (r *Remote) FinishJobs(ctx context.Context, period time.Duration) error {
	_, err := call[bool](ctx, r, "FinishJobs", period)
	return err
}

// StopFinishing returns the number of jobs that have ended since FinishJobs.
func (r *Remote) StopFinishing(ctx context.Context) (int, error) {
	return call[int](ctx, r, "StopFinishing", false)
}

// Totals is like Fleet.Totals.
func (r *Remote) Totals(ctx context.Context) (Totals, error) {
	return call[Totals](ctx, r, "Totals", false)
}

// AwaitReconnect waits up to limit for Fleet.Reconnected, and returns its result.
func (r *Remote) AwaitReconnect(ctx context.Context, since Totals, limit time.Duration) (bool, error) {
	return call[bool](ctx, r, "AwaitReconnect", AwaitArgs{Since: since, Limit: limit})
}
