# Built with nothing but the npm registry and Debian. RocksDB is compiled once, here, with the headers that are in the image.
FROM node:26-trixie-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends python3 make g++ && rm -rf /var/lib/apt/lists/*
WORKDIR /build
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts
COPY . .
# The image runs the bundle, so it needs neither the development dependencies nor the .npmrc that keeps them.
RUN npm run build && rm .npmrc && npm prune --omit=dev --ignore-scripts
# npm leaves out an optional peer dependency unless it is to become a dependency. The binary that the package brings does not load on every Node.
RUN JOBS=max npm_config_build_from_source=true npm_config_nodedir=/usr/local \
    npm install --no-save --save-prod --omit=dev --foreground-scripts rocksdb@5.2.1 && \
    test -f node_modules/rocksdb/build/Release/leveldown.node && node -e "require('rocksdb')"

FROM node:26-trixie-slim
WORKDIR /opt/flotilla
COPY --from=build /build/package.json ./
COPY --from=build /build/node_modules ./node_modules
COPY --from=build /build/dist ./dist
COPY --from=build /build/cli/bin.js ./cli/bin.js
COPY docker-entrypoint.sh /usr/local/bin/flotilla
RUN mkdir -p /data/flotilla && chown node:node /data/flotilla
VOLUME /data/flotilla
EXPOSE 9094 9095 9096 9097 9098
HEALTHCHECK --interval=10s --timeout=5s --retries=12 CMD ["flotilla", "health", "--alive"]
ENTRYPOINT ["flotilla"]
CMD ["daemon"]
