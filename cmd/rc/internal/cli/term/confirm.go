package term

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
)

// CanAsk reports whether a person has typed this command and can answer a question. A script must not
// be asked, even if it runs on a terminal.
func CanAsk() bool {
	return IsTerminal(int(os.Stdin.Fd())) && OnTerminal(os.Stdout) && OnTerminal(os.Stderr) && startedFromPrompt()
}

// Confirm asks a question on the terminal, and reports whether the answer is yes. If ctx ends first, it
// returns the cause, and a read of stdin remains until the process exits.
func Confirm(ctx context.Context, question string) (bool, error) {
	_, _ = fmt.Fprintf(os.Stderr, "%s [y/N] ", question)
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(os.Stdin).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case word := <-answer:
		return word == "y" || word == "yes", nil
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
}
