package slurm

import (
	"fmt"
	"strings"
	"testing"
)

func TestVariablesOfQueriesAreObeyedNamedOrRefused(t *testing.T) {
	for _, c := range []struct {
		subset                subset
		variables, line, want string
	}{
		{scancelSubset(), "SCANCEL_STATE=PENDING", "-u ann", "state=PENDING user=ann"},
		{scancelSubset(), "SCANCEL_STATE=PENDING SCANCEL_USER=bob SCANCEL_NAME=a", "-t R --me --jobname b", "state=R me= jobname=b"},
		{scancelSubset(), "SCANCEL_BATCH=false SCANCEL_FULL=F SQUEUE_SORT=i", "1", ""},
		{scancelSubset(), "SCANCEL_VERBOSE=1", "1", "ignored: SCANCEL_VERBOSE"},
		{scancelSubset(), "SCANCEL_INTERACTIVE=true", "1", "error: the variable SCANCEL_INTERACTIVE is not supported"},
		{scancelSubset(), "SCANCEL_PARTITION=debug", "--me", "error: the variable SCANCEL_PARTITION is not supported"},
		{scancelSubset(), "SLURM_CLUSTERS=other", "1", "error: the variable SLURM_CLUSTERS is not supported"},
		{scancelSubset(), "SCANCEL_NAME=", "--me", "error: variable SCANCEL_NAME: it is empty"},
		{squeueSubset(), "SQUEUE_FORMAT=%i SQUEUE_ARRAY=1 SQUEUE_USERS= SQUEUE_SORT=i", "", "format=%i array=1 ignored: SQUEUE_SORT"},
		{squeueSubset(), "SQUEUE_FORMAT=%q", "", "error: variable SQUEUE_FORMAT: "},
		{squeueSubset(), "SQUEUE_FORMAT=%q", "-o %i", "format=%i"},
		{sacctSubset(), "SACCT_FORMAT=State SLURM_TIME_FORMAT=relative", "", "format=State ignored: SLURM_TIME_FORMAT"},
		{sacctSubset(), "SACCT_FORMAT=State", "-b", "brief="},
		{scontrolSubset(), "SCONTROL_FEDERATION=1", "", "ignored: SCONTROL_FEDERATION"},
	} {
		var stderr, text strings.Builder
		call := &Call{Name: c.subset.name, Args: strings.Fields(c.line), Environ: strings.Fields(c.variables), Stderr: &stderr}
		options, _, err := call.readQuery(c.subset)
		for _, o := range options {
			fmt.Fprintf(&text, "%s=%s ", o.long, o.value)
		}
		got := strings.TrimSpace(text.String() + strings.TrimPrefix(stderr.String(), call.Name+": "))
		if err != nil {
			got = fmt.Sprintf("%.*s", len(c.want), "error: "+err.Error())
		}
		if got != c.want || (err != nil && c.want == "") {
			t.Errorf("%s %s %s: got %q (%v), want %q", c.variables, call.Name, c.line, got, err, c.want)
		}
	}
}
