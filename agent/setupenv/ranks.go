package setupenv

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"
)

// A program on several hosts gives up if another rank does not appear within minutes, and a build can
// take longer. So the ranks meet before, at the address at which their programs will meet.

const (
	// dialPause is the time between two attempts to reach rank 0.
	dialPause = 20 * time.Millisecond
	// exchangeTimeout limits a connection attempt, and the wait for a line that is sent at once.
	exchangeTimeout = 5 * time.Second
	startLine       = "start\n"
)

// awaitRanks returns when all ranks of the job have their environment.
func (j *job) awaitRanks() error {
	port := os.Getenv("MASTER_PORT")
	if j.Hosts <= 1 {
		return nil
	}
	greeting := "rc setup " + submitID() + " "
	if j.Rank > 0 {
		j.awaitStart(net.JoinHostPort(os.Getenv("MASTER_ADDR"), port), fmt.Sprintln(greeting, j.Rank))
		return nil
	}
	listener, err := net.Listen("tcp", ":"+port)
	if err != nil {
		return fmt.Errorf("cannot wait for the environments of the other hosts: %w", err)
	}
	ranks, err := j.gather(listener.(*net.TCPListener), greeting)
	_ = listener.Close() // before any program starts, which would connect to it
	for _, conn := range ranks {
		_ = conn.SetDeadline(time.Now().Add(exchangeTimeout))
		if err == nil {
			_, _ = io.WriteString(conn, startLine)
		}
	}
	for _, conn := range ranks {
		// The side that closes first keeps its port for a minute.
		_, _ = io.Copy(io.Discard, conn)
		_ = conn.Close()
	}
	return err
}

// gather returns a connection of each other rank.
func (j *job) gather(listener *net.TCPListener, greeting string) (map[string]net.Conn, error) {
	ranks := map[string]net.Conn{}
	for patience := time.Second; len(ranks) < int(j.Hosts)-1; {
		_ = listener.SetDeadline(time.Now().Add(patience))
		conn, err := listener.Accept()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			j.say("waiting for the other hosts to finish setup (%d of %d are ready)", len(ranks)+1, j.Hosts)
			patience = remindEvery
			continue
		} else if err != nil {
			return ranks, err
		}
		_ = conn.SetDeadline(time.Now().Add(exchangeTimeout))
		line, _ := bufio.NewReader(io.LimitReader(conn, 100)).ReadString('\n')
		rank, isRank := strings.CutPrefix(line, greeting)
		if !isRank {
			_ = conn.Close()
			continue
		}
		if earlier := ranks[rank]; earlier != nil {
			_ = earlier.Close()
		}
		ranks[rank] = conn
	}
	return ranks, nil
}

// awaitStart greets rank 0 until that responds. The job's end is its only limit.
func (j *job) awaitStart(address, greeting string) {
	remind := time.NewTimer(time.Second)
	defer remind.Stop()
	started := make(chan struct{})
	go func() {
		defer close(started)
		for !greet(address, greeting) {
			time.Sleep(dialPause)
		}
	}()
	for {
		select {
		case <-started:
			return
		case <-remind.C:
			j.say("waiting for the other hosts to finish setup; rank 0 is at %s", address)
			remind.Reset(remindEvery)
		}
	}
}

func greet(address, greeting string) (started bool) {
	conn, err := net.DialTimeout("tcp", address, exchangeTimeout)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	_, _ = io.WriteString(conn, greeting) // after an error, the read fails too
	line, _ := bufio.NewReader(conn).ReadString('\n')
	return line == startLine
}
