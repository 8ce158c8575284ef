package main

import (
	"errors"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/failure"
)

// lastWord stands for the newest job or array of the user.
const lastWord = "last"

// acceptsLast reports whether lastWord can be the job of a command. Commands that stop or change a job need its ID.
func acceptsLast(verb string) bool {
	return slices.Contains([]string{"logs", "why", "describe", "files", "wait", "again"}, verb)
}

// expandLast replaces lastWord in the first argument of the command by an ID.
func (n *numbers) expandLast() error {
	a, id := n.app, ""
	if !acceptsLast(a.verb) {
		return nil
	}
	for _, word := range wordsIn(a.line.Selected().Positional[0]) {
		if *word != lastWord && (a.verb != "files" || !strings.HasPrefix(*word, lastWord+":")) {
			continue
		}
		if id == "" {
			var err error
			if id, err = n.idOfLast(); err != nil {
				return err
			}
		}
		*word = id + strings.TrimPrefix(*word, lastWord)
	}
	return nil
}

// idOfLast returns the ID that lastWord stands for, or lastWord itself if it names something else.
func (n *numbers) idOfLast() (string, error) {
	if err := n.connect(); err != nil {
		return "", err
	}
	if taken, err := n.lastIsTaken(); taken || err != nil {
		return lastWord, err
	}
	a, as := n.app, ""
	for _, flag := range a.line.Flags() {
		if flag.Name == "as" {
			as = flag.Target.String()
		}
	}
	id, err := a.cluster(n.client).Newest(a.ctx, as)
	if err == nil && a.verb != "why" && a.verb != "describe" { // their output begins with the ID
		a.logf("%s is %s", lastWord, id)
	}
	return id, err
}

// lastIsTaken reports whether the command accepts lastWord as the name of a service or the prefix of a device.
func (n *numbers) lastIsTaken() (bool, error) {
	switch n.app.verb {
	case "why", "describe":
		if device, err := n.beginsDevice(lastWord); device || err != nil {
			return device, err
		}
	case "logs":
	default:
		return false, nil
	}
	_, err := n.client.Service(n.app.ctx, lastWord)
	if errors.Is(err, client.ErrNotFound) || failure.HasCode(err, "http_404") { // older controllers have no services
		return false, nil
	}
	return err == nil, err
}
