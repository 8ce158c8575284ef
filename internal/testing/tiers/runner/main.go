// Runner is the program behind ./scripts/test. Package tiers does its work.
package main

import "rcd/internal/testing/tiers"

func main() { tiers.Main() }
