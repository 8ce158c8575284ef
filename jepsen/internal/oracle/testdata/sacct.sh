#!/bin/bash
# Stands in for Slurm's sacct, which needs slurmdbd and a database. It accepts only
#
#   sacct -j ID -o FIELD,… --parsable2 -n -X
#
# and takes the values from scontrol. So the states and exit codes are Slurm's, but the layout is not.
scontrol --oneliner show job "$2" | awk -v fields="$4" '{
	delete job
	for (i = 1; i <= NF; i++) { split($i, pair, "="); job[pair[1]] = pair[2] }
	job["State"] = job["JobState"]
	job["JobID"] = "ArrayJobId" in job ? job["ArrayJobId"] "_" job["ArrayTaskId"] : job["JobId"]
	n = split(fields, names, ",")
	for (i = 1; i <= n; i++) printf "%s%s", job[names[i]], i < n ? "|" : "\n"
}'
