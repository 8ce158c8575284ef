# The image of rc. Build it in the unpacked archive of a release, which contains the programs:
#
#   docker build -t rc -f deploy/Dockerfile .
#
# It contains nothing but rc and rcd. That is enough for a controller. Jobs of an agent run in its container, so an
# agent needs an image with the programs of the jobs. To let it use GPUs, choose the rcd that needs glibc. It must
# run as root to give each user an account:
#
#   docker build -t rc-agent --build-arg BASE=ubuntu:24.04 --build-arg RCD=rcd --build-arg OWNER=0:0 -f deploy/Dockerfile .
ARG BASE=scratch
FROM $BASE
ARG RCD=rcd-static
ARG OWNER=7400:7400
COPY bin/rc /usr/local/bin/rc
COPY bin/$RCD /usr/local/bin/rcd
# Empty directories for the volumes, which get the same owner.
COPY --chown=$OWNER deploy/data/ /var/lib/
USER $OWNER
ENV USER=rc HOME=/var/lib/rc-agent/home
ENTRYPOINT ["/usr/local/bin/rcd"]
