# Precedes the recipe in its test. Even without usage statistics, Ray sends one report, queries the metadata
# services of clouds unless it has a bootstrap file, and finds its address from the route to a public DNS server.
export HOME=$PWD RAY_USAGE_STATS_REPORT_URL=none RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER=0
echo '{}' >ray_bootstrap_config.yaml

# The last variable keeps Ray's processes on loopback, but would also make ray start refuse a second node.
ray() {
	python -c 'import ray.scripts.scripts as cli
cli.ray_constants.ENABLE_RAY_CLUSTER = True
cli.services.node_ip_address_from_perspective = lambda *_: "127.0.0.1"
cli.main()' "$@"
}
