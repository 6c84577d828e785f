# A container with the program, its licences and nothing else. From the root of the source, after `make build`:
#   docker build -f configs/Dockerfile -t syncagent .
# /data holds identity, configuration and store. docs/install.md shows how to make and run it.
FROM scratch AS empty
WORKDIR /data
# podman makes that directory only when a later step writes something.
COPY bin/syncagent /syncagent

FROM scratch
# The program and syncagent-licenses.txt.
COPY bin/syncagent* /
# A new volume takes its owner from the image. Docker's old builder would make the directory of WORKDIR root's, whatever USER says.
COPY --from=empty --chown=65532:65532 /data /data
USER 65532:65532
WORKDIR /data
VOLUME /data
ENV SYNCAGENT_CONFIG=/data/syncagent.yaml
# With --dir, init and join would pick free ports. These defaults have them write the exposed ones into a new configuration, where they
# can be changed. SYNCAGENT_API_HTTP would override that file.
ENV SYNCAGENT_INIT_HTTP=0.0.0.0:7425 SYNCAGENT_JOIN_HTTP=0.0.0.0:7425
ENV SYNCAGENT_INIT_LISTEN=/ip4/0.0.0.0/tcp/7424,/ip4/0.0.0.0/udp/7424/quic-v1,/ip6/::/tcp/7424,/ip6/::/udp/7424/quic-v1
ENV SYNCAGENT_JOIN_LISTEN=/ip4/0.0.0.0/tcp/7424,/ip4/0.0.0.0/udp/7424/quic-v1,/ip6/::/tcp/7424,/ip6/::/udp/7424/quic-v1
EXPOSE 7424/tcp 7424/udp 7425/tcp
HEALTHCHECK --interval=30s --timeout=5s CMD ["/syncagent", "status", "-q"]
ENTRYPOINT ["/syncagent"]
CMD ["agent"]
