package main

import "testing"

func TestInitDistinguishesAnEmptyCodeFromNone(t *testing.T) {
	for _, args := range [][]string{{"init"}, {"init", ""}} {
		c, _, err := parse(args)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := c.Init.Code != nil, len(args) == 2; got != want {
			t.Errorf("%q has a code: got %v, want %v", args, got, want)
		}
	}
}

func TestEachCommandHasAGroup(t *testing.T) {
	for _, command := range grammar(t).Model.Children {
		if command.Group == nil {
			t.Errorf("rcd %s has no group", command.Name)
		}
	}
}
