# The gateway's own routes, and the schemas of results. /api/v1/openapi.json also has the routes of the table in
# src/manage/, with their arguments.
openapi: 3.0.3
info:
  title: ClaudeFS management API
  version: "1"
  description: >-
    Sizes are in bytes, and times in seconds since 1970. `x-role` is the least role that an operation needs.
    Responses may have more fields than are listed. Requests with unknown fields are refused. An empty optional
    field means its default, and an unknown query parameter is ignored with a Warning header, unless either would widen
    an act that cannot be undone, or skip a dry run.
  license: {name: MIT}
servers: [{url: .}]
security: [{token: []}, {cookie: []}]
paths:
  /session:
    post:
      operationId: signIn
      summary: Sign in for 12 hours. Also sets the session cookie
      security: []
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/Credentials"}}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Session"}}}}
        default: {$ref: "#/components/responses/Error"}
    get:
      operationId: getSession
      summary: The signed-in user
      x-role: viewer
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/User"}}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: signOut
      summary: End this session
      x-role: viewer
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /session/password:
    put:
      operationId: changePassword
      summary: Change your password, which ends your sessions
      x-role: viewer
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/PasswordChange"}}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/User"}}}}
        default: {$ref: "#/components/responses/Error"}
  /session/methods:
    get:
      operationId: getSignInMethods
      summary: Whether single sign-on is configured
      security: []
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/SignInMethods"}}}}
        default: {$ref: "#/components/responses/Error"}
  /oidc/login:
    get:
      operationId: beginSingleSignOn
      summary: Send a browser to the identity provider
      security: []
      responses:
        "303": {description: A redirect}
        default: {description: The reason, content: {text/plain: {}}}
  /oidc/callback:
    get:
      operationId: finishSingleSignOn
      summary: The redirect URI. Sets the session cookie, and sends the browser to the UI
      security: []
      responses:
        "303": {description: A redirect}
        default: {description: The reason, content: {text/plain: {}}}
  /users:
    get:
      operationId: listUsers
      summary: Users of this gateway
      x-role: admin
      parameters: &paging
        - $ref: "#/components/parameters/q"
        - $ref: "#/components/parameters/offset"
        - $ref: "#/components/parameters/limit"
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/UserPage"}}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: addUser
      summary: Add a user
      x-role: admin
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/NewUser"}}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/User"}}}}
        default: {$ref: "#/components/responses/Error"}
  /users/{user}:
    parameters: [{name: user, in: path, required: true, schema: {type: string}}]
    patch:
      operationId: changeUser
      summary: Change another user's role or password
      x-role: admin
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/UserChange"}}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/User"}}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteUser
      summary: Delete another user
      x-role: admin
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /api-tokens:
    get:
      operationId: listApiTokens
      summary: Your API tokens; for the cluster's admins, everybody's
      x-role: viewer
      parameters: *paging
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/ApiTokenPage"}}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: createApiToken
      summary: Create an API token, which ends with your account or password. Only this reply shows it
      x-role: viewer
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/NewApiToken"}}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/ApiToken"}}}}
        default: {$ref: "#/components/responses/Error"}
  /api-tokens/{id}:
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    delete:
      operationId: revokeApiToken
      summary: Revoke an API token
      x-role: viewer
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /audit:
    get:
      operationId: listAudit
      summary: Recent administrative acts, from any gateway or command, newest first
      x-role: admin
      parameters:
        - $ref: "#/components/parameters/q"
        - $ref: "#/components/parameters/offset"
        - $ref: "#/components/parameters/limit"
        - {name: since, in: query, description: "An age such as 12h, a day or an ISO 8601 time", schema: {type: string}}
        - {name: user, in: query, schema: {type: string}}
        - {name: outcome, in: query, schema: {type: string, enum: [started, done, failed, denied]}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/AuditRecordPage"}}}}
        default: {$ref: "#/components/responses/Error"}
  /audit/export:
    get:
      operationId: exportAudit
      summary: All records of this gateway; `claudefs audit export` has the cluster's chained log
      x-role: admin
      responses:
        "200": {description: OK, content: {application/jsonl: {}}}
        default: {$ref: "#/components/responses/Error"}
components:
  securitySchemes:
    token: {type: http, scheme: bearer}
    cookie: {type: apiKey, in: cookie, name: __Host-claudefs}
  parameters:
    q: {name: q, in: query, description: Only items with this text in any string; ignores case, schema: {type: string}}
    offset: {name: offset, in: query, schema: {type: integer, minimum: 0, default: 0}}
    limit: {name: limit, in: query, schema: {type: integer, minimum: 0, maximum: 1000, default: 100}}
  responses:
    Error:
      description: >-
        400 invalid input, 401 no session, 403 missing role or cross-site request, 404 not found, 409 conflict,
        429 too many attempts, 503 the cluster or the audit log is unavailable
      content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}
  schemas:
    Object: {type: object, additionalProperties: true}
    Role: {type: string, enum: [viewer, operator, admin]}
    Error:
      type: object
      required: [code, message]
      properties:
        code: {type: string}
        message: {type: string}
    Credentials:
      type: object
      required: [name, password]
      properties:
        name: {type: string}
        password: {type: string}
    User:
      type: object
      required: [name, role]
      properties:
        name: {type: string}
        role: {$ref: "#/components/schemas/Role"}
        tenant: {type: string, description: The user manages only this tenant. Fixed at creation}
    Session:
      allOf:
        - {$ref: "#/components/schemas/User"}
        - type: object
          required: [token]
          properties:
            token: {type: string}
    NewUser:
      allOf:
        - {$ref: "#/components/schemas/User"}
        - type: object
          required: [password]
          properties:
            password: {type: string}
    UserChange:
      type: object
      properties:
        role: {$ref: "#/components/schemas/Role"}
        password: {type: string}
    PasswordChange:
      type: object
      required: [old_password, password]
      properties:
        old_password: {type: string}
        password: {type: string}
    Operations:
      type: object
      required: [operations, policies]
      properties:
        operations: {type: array, items: {$ref: "#/components/schemas/Operation"}}
        policies: {type: array, items: {$ref: "#/components/schemas/PolicyKey"}}
    Operation:
      type: object
      required: [id, command, method, path, summary, role, tenants, allowed, audited, warning, arguments]
      properties:
        id: {type: string, description: Its operationId}
        command: {type: string, description: Empty if it has none}
        method: {type: string}
        path: {type: string}
        summary: {type: string}
        role: {$ref: "#/components/schemas/Role"}
        tenants: {type: boolean, description: A tenant's users may call it}
        allowed: {type: boolean, description: For the signed-in user}
        audited: {type: boolean}
        warning: {type: string, description: "What cannot be undone, or empty"}
        arguments: {type: array, items: {$ref: "#/components/schemas/OperationArgument"}}
    OperationArgument:
      type: object
      required: [name, in, type, help, required, tenants]
      properties:
        name: {type: string}
        in: {type: string, enum: [body, query]}
        type: {type: string, enum: [text, secret, texts, flag, integer, decimal]}
        help: {type: string}
        required: {type: boolean}
        tenants: {type: boolean}
        choices: {type: array, items: {type: string}}
        default: {}
        unit: {type: string, enum: [bytes, bytes/s, 1/s, microseconds, seconds, minutes, hours, days]}
        min: {type: integer}
        max: {type: integer}
        policy: {type: boolean, description: It is the volume policy of this name}
    PolicyKey:
      type: object
      required: [key, help, syntax, choices, patterns, fixed, tenants, inherited]
      properties:
        key: {type: string}
        help: {type: string}
        syntax: {type: string}
        choices: {type: array, items: {type: string}}
        patterns: {type: array, items: {type: string}, description: Further forms of the value}
        fixed: {type: boolean, description: At creation}
        tenants: {type: boolean}
        inherited: {type: boolean, description: By clones}
    Problem:
      type: object
      required: [kind, cause, evidence, fix]
      properties:
        kind: {type: string}
        cause: {type: string}
        evidence: {type: string}
        fix: {type: string}
    Health:
      type: object
      required: [name, state, problems]
      properties:
        name: {type: string}
        state: {type: string, enum: [healthy, starting, degraded, unavailable, unreachable]}
        age_seconds: {type: integer, description: Of the state. It is polled every 5 seconds and may lag in an outage}
        problems: {type: array, items: {$ref: "#/components/schemas/Problem"}}
    Status:
      type: object
      description: The output of `claudefs status --json` without `nodes`. Only the main fields are listed here.
      required: [cluster, upgrade, scrub, space, redundancy, counts, alerts]
      properties:
        cluster: {$ref: "#/components/schemas/ClusterSettings"}
        upgrade: {$ref: "#/components/schemas/Upgrade"}
        scrub: {$ref: "#/components/schemas/Scrub"}
        space: {$ref: "#/components/schemas/Space"}
        redundancy: {$ref: "#/components/schemas/Redundancy"}
        counts: {$ref: "#/components/schemas/Counts"}
        alerts: {type: array, items: {type: string}}
        expiries: {type: array, items: {$ref: "#/components/schemas/Expiry"}}
    Expiry:
      type: object
      description: The first certificate or token of a kind to expire.
      required: [kind, name, expires]
      properties:
        kind: {type: string, enum: [client_certificate, server_certificate, join_token, api_token]}
        name: {type: string}
        expires: {type: integer}
    Space:
      type: object
      required: [logical, stored, raw_used, raw_total, reduction, trashed]
      properties:
        logical: {type: integer}
        stored: {type: integer}
        raw_used: {type: integer}
        raw_total: {type: integer}
        reduction: {type: number}
        trashed: {type: integer}
        usable_total: {type: integer}
        usable_free: {type: integer}
        growth_per_day: {type: integer, nullable: true}
        days_until_full: {type: number, nullable: true}
    Redundancy:
      type: object
      required: [full, degraded, at_risk]
      properties:
        full: {type: integer}
        degraded: {type: integer}
        at_risk: {type: integer}
    Counts:
      type: object
      required: [inodes, nodes, nodes_up, shards_not_counted]
      properties:
        inodes: {type: integer}
        nodes: {type: integer}
        nodes_up: {type: integer}
        shards_not_counted: {type: integer}
    Rates:
      type: object
      required: [operations_per_second, read_bytes_per_second, written_bytes_per_second, mean_latency_seconds]
      properties:
        operations_per_second: {type: number}
        read_bytes_per_second: {type: number}
        written_bytes_per_second: {type: number}
        mean_latency_seconds: {type: number}
    LoadRow:
      allOf:
        - {$ref: "#/components/schemas/Rates"}
        - type: object
          required: [name]
          properties:
            name: {type: string}
            user_name: {type: string}
    LoadSamples: {type: array, items: {$ref: "#/components/schemas/LoadSample"}}
    LoadSample:
      allOf:
        - {$ref: "#/components/schemas/Rates"}
        - type: object
          required: [time]
          properties:
            time: {type: integer}
    Load:
      type: object
      required: [total, volumes, clients, users, jobs, throttled, silent_nodes]
      properties:
        total: {$ref: "#/components/schemas/Rates"}
        volumes: {type: array, items: {$ref: "#/components/schemas/LoadRow"}}
        clients: {type: array, items: {$ref: "#/components/schemas/LoadRow"}}
        users: {type: array, items: {$ref: "#/components/schemas/LoadRow"}}
        jobs: {type: array, items: {$ref: "#/components/schemas/LoadRow"}, description: Slurm jobs and pods}
        throttled: {type: array, items: {type: string}}
        silent_nodes: {type: array, items: {type: integer}}
    Node:
      type: object
      required: [id, address, state, mode, leaving, rack, version, raw_used, raw_total, shards_led]
      properties:
        id: {type: integer}
        address: {type: string}
        state: {type: string}
        mode: {type: string, enum: [active, draining, maintenance]}
        leaving: {type: boolean}
        rack: {type: string}
        version: {type: string}
        raw_used: {type: integer}
        raw_total: {type: integer}
        shards_led: {type: integer}
    Disk:
      type: object
      required: [node, name, directory, used, total, free, fault]
      properties:
        node: {type: integer}
        name: {type: string}
        directory: {type: string}
        used: {type: integer}
        total: {type: integer}
        free: {type: integer}
        fault: {type: string}
        read_seconds: {type: number, description: "Recent median latency, if the disk is in use"}
        flush_seconds: {type: number, description: Likewise}
    Tier:
      type: object
      description: The output of `claudefs tier status --json`. Only the main fields are listed here.
      required: [state, endpoint, bucket, prefix, stored, only_there, waiting, objects, prices]
      properties:
        state: {type: string, enum: ["on", "off", leaving]}
        endpoint: {type: string}
        bucket: {type: string}
        prefix: {type: string}
        stored: {type: integer}
        only_there: {type: integer}
        waiting: {type: integer}
        objects: {type: integer}
        prices: {$ref: "#/components/schemas/Prices"}
        metadata:
          type: object
          nullable: true
          required: [copies, keep, last_error]
          properties:
            copies: {type: array, items: {$ref: "#/components/schemas/Backup"}}
            keep: {type: integer}
            last_error: {type: string}
            lacks: {type: string, description: What the newest backup may lack; empty if it is complete.}
    Policy:
      type: object
      description: The keys and values of `claudefs volume set`.
      properties:
        compression: {type: string}
        encryption: {type: string, enum: ["on", "off"]}
        dedupe: {type: string, enum: [cluster, tenant, volume, "off"]}
        tenant: {type: string, description: Fixed at creation}
        names: {type: string, enum: [sync, fast]}
        page-cache: {type: string, enum: [readers, mappings, all]}
        trash: {type: string}
        ec: {type: string}
        tier: {type: string}
        tier-after: {type: string}
        cache: {type: string}
        ttl: {type: string}
        changes: {type: string}
        index: {type: string}
        audit: {type: string}
        snapshots: {type: string}
        retention: {type: string, description: "off, on, governance:PERIOD or compliance:PERIOD; needs the role admin"}
        retention-after: {type: string}
        retention-max: {type: string}
    Volume:
      allOf:
        - {$ref: "#/components/schemas/Policy"}
        - type: object
          required: [name, id, created, state]
          properties:
            name: {type: string}
            id: {type: integer}
            created: {type: integer}
            state: {type: string, enum: [active, deleting]}
    VolumeUsage:
      allOf:
        - {$ref: "#/components/schemas/Volume"}
        - type: object
          required: [bytes, inodes, limit_bytes]
          properties:
            bytes: {type: integer}
            inodes: {type: integer}
            limit_bytes: {type: integer}
    Quota:
      type: object
      required: [kind, volume_name, id, bytes, inodes, limit_bytes, limit_inodes, soft_bytes, soft_inodes]
      properties:
        kind: {type: string, enum: [volume, user, group, directory, default-user, default-group]}
        volume_name: {type: string}
        path: {type: string, description: Of a directory. Not for viewers. Empty if the directory is gone}
        id: {type: string}
        bytes: {type: integer}
        inodes: {type: integer}
        limit_bytes: {type: integer}
        limit_inodes: {type: integer}
        soft_bytes: {type: integer}
        soft_inodes: {type: integer}
        grace_seconds: {type: integer}
        limits_from: {type: string, enum: [own, default, none]}
        user_name: {type: string}
        group_name: {type: string}
    TrashEntry:
      type: object
      required: [id, path, directory, bytes, uid, removed]
      properties:
        id: {type: string}
        path: {type: string}
        directory: {type: boolean}
        bytes: {type: integer}
        uid: {type: integer}
        removed: {type: integer}
        user_name: {type: string}
        group_name: {type: string}
    Restored:
      type: object
      required: [files, directories]
      properties:
        files: {type: integer}
        directories: {type: integer}
    Snapshot:
      type: object
      required: [volume, name, id, path, created, state, held, temporary, clones]
      properties:
        volume: {type: string}
        name: {type: string}
        id: {type: integer}
        path: {type: string}
        path_hex: {type: string}
        created: {type: integer}
        state: {type: string}
        held: {type: boolean}
        retained: {type: boolean, description: Only in the list of a volume}
        volume_id: {type: integer, description: Only in the list of all volumes}
        temporary: {type: boolean}
        clones: {type: integer}
        schedule: {type: string}
        unique_bytes: {type: integer}
    NodeKey:
      type: object
      required: [address, state, problem]
      properties:
        address: {type: string}
        state: {enum: [encrypted, rewriting, plaintext, locked, unreachable]}
        problem: {type: string}
        node: {type: integer}
        key_version: {type: integer}
        stale_bytes: {type: integer}
        source: {type: string}
    NodeKeyPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/NodeKey"}}
        total: {type: integer}
    DataKeys:
      type: object
      required: [epoch, oldest_epoch, reencrypting, bytes_left, segments_left, problem]
      properties:
        epoch: {type: integer}
        oldest_epoch: {type: integer}
        reencrypting: {type: boolean}
        bytes_left: {type: integer}
        segments_left: {type: integer}
        problem: {type: string}
    SearchResult:
      type: object
      required: [columns, rows, truncated, age_seconds]
      properties:
        columns: {type: array, items: {type: string}}
        rows: {type: array, items: {type: object, additionalProperties: true}}
        truncated: {type: boolean}
        age_seconds: {type: integer}
    FeedChange:
      type: object
      required: [change, cursor, time, inode, type]
      properties:
        change: {type: string}
        cursor: {type: string}
        time: {type: string}
        inode: {type: string}
        type: {type: string}
        path: {type: string}
        path_hex: {type: string}
        old_path: {type: string}
        uid: {type: integer}
        size: {type: integer}
        replaced: {type: boolean}
        user_name: {type: string}
    FeedPage:
      type: object
      required: [items, cursor]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/FeedChange"}}
        cursor: {type: string}
    Consumer:
      type: object
      required: [name, cursor, pending, gap]
      properties:
        name: {type: string}
        cursor: {type: string}
        pending: {type: integer}
        gap: {type: boolean}
        oldest: {type: string}
        error: {type: string}
    Bucket:
      type: object
      required: [name, volume, directory, versioning]
      properties:
        name: {type: string}
        volume: {type: string}
        directory: {type: string}
        versioning: {type: string}
        public:
          type: string
          enum: ["no", possible, "yes"]
          description: possible means that only the ACLs of single objects can grant public access.
    AccessKey:
      type: object
      required: [access_key, user, uid, gid, read_only, buckets, new_buckets, created]
      properties:
        access_key: {type: string}
        user: {type: string}
        uid: {type: integer}
        gid: {type: integer}
        read_only: {type: boolean}
        buckets: {type: array, items: {type: string}}
        new_buckets: {type: string}
        created: {type: integer}
        secret_key: {type: string}
        user_name: {type: string}
        group_name: {type: string}
    ConsumerPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Consumer"}}
        total: {type: integer}
    BucketPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Bucket"}}
        total: {type: integer}
    AccessKeyPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/AccessKey"}}
        total: {type: integer}
    SnapshotPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Snapshot"}}
        total: {type: integer}
    SnapshotsDeleted:
      type: object
      required: [snapshots, dry_run]
      properties:
        snapshots: {type: array, items: {type: string}}
        dry_run: {type: boolean}
        freed_bytes: {type: integer}
    SiteDirection:
      type: object
      required: [pending_changes, lag_seconds, bytes]
      properties:
        pending_changes: {type: integer}
        lag_seconds: {type: number}
        bytes: {type: integer}
        waiting:
          type: array
          description: Up to ten changes that have not been applied, refused ones first.
          items:
            type: object
            required: [path, reason, age_seconds]
            properties:
              path: {type: string}
              reason: {type: string}
              age_seconds: {type: integer}
    SitePair:
      type: object
      required: [volume, site, state, problem, read_only, conflicts, bandwidth, bytes_to_fetch, incoming, outgoing]
      properties:
        volume: {type: string}
        site: {type: string}
        state: {type: string}
        problem: {type: string}
        read_only: {type: boolean}
        conflicts: {type: integer}
        bandwidth: {type: integer}
        bytes_to_fetch: {type: integer}
        recovery_point:
          type: object
          required: [state, problem, interval_seconds]
          properties:
            state: {type: string}
            problem: {type: string}
            interval_seconds: {type: integer}
            snapshot: {type: string, description: "The newest, if there is one"}
            age_seconds: {type: number}
        incoming: {$ref: "#/components/schemas/SiteDirection"}
        outgoing: {$ref: "#/components/schemas/SiteDirection"}
    PromotedPairs:
      allOf:
        - {$ref: "#/components/schemas/SitePairPage"}
        - type: object
          properties:
            restore: {$ref: "#/components/schemas/SnapshotRestored"}
    SitePairPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/SitePair"}}
        total: {type: integer}
    SiteToken:
      type: object
      required: [token, valid_seconds, address]
      properties:
        token: {type: string}
        valid_seconds: {type: integer}
        address: {type: string, description: For the other site to dial}
    Paired:
      type: object
      required: [volume, site, is_replica]
      properties:
        volume: {type: string}
        site: {type: string}
        is_replica: {type: boolean, description: The files are copied to this site}
    Unpaired:
      type: object
      required: [volume, site, was_in_sync, other_site_told]
      properties:
        volume: {type: string}
        site: {type: string}
        was_in_sync: {type: boolean}
        other_site_told: {type: boolean, description: "If not, unpair there too"}
    Verification:
      type: object
      required: [state]
      properties:
        state: {type: string, enum: [none, running, done, failed]}
        started: {type: integer}
        volume: {type: string}
        site: {type: string}
        phase: {type: string}
        done: {type: integer}
        total: {type: integer}
        in_sync: {type: boolean, description: "If not, pending changes show as differences"}
        error: {type: string}
        report:
          type: object
          required: [files, bytes, different, differences]
          properties:
            files: {type: integer}
            bytes: {type: integer}
            different: {type: integer}
            differences:
              type: array
              description: The first of them
              items:
                type: object
                required: [path, difference]
                properties:
                  path: {type: string}
                  difference: {type: string}
    ConflictSide:
      type: object
      required: [site, time, change]
      properties:
        site: {type: string}
        time: {type: integer}
        change: {type: string}
        uid: {type: integer}
        kept_as: {type: string}
        user_name: {type: string}
    Conflict:
      type: object
      required: [id, volume, path, kind, winner, loser]
      properties:
        id: {type: string}
        volume: {type: string}
        path: {type: string}
        kind: {type: string}
        winner: {$ref: "#/components/schemas/ConflictSide"}
        loser: {$ref: "#/components/schemas/ConflictSide"}
        resolved: {type: string}
    ConflictPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Conflict"}}
        total: {type: integer}
    Protection:
      type: object
      required: [mode, legal_hold, immutable, append_only]
      properties:
        mode: {type: string, enum: [none, governance, compliance]}
        until: {type: integer}
        legal_hold: {type: boolean}
        immutable: {type: boolean}
        append_only: {type: boolean}
    TenantQuota:
      type: object
      properties:
        limit_bytes: {type: integer}
        limit_inodes: {type: integer}
        limit_snapshot_bytes: {type: integer, description: New snapshots are refused once snapshot_bytes reaches it}
    NewTenant:
      allOf:
        - {$ref: "#/components/schemas/TenantQuota"}
        - type: object
          required: [name]
          properties:
            name: {type: string}
    TenantUsage:
      allOf:
        - {$ref: "#/components/schemas/NewTenant"}
        - type: object
          required: [bytes, inodes]
          properties:
            bytes: {type: integer}
            inodes: {type: integer}
    Tenant:
      allOf:
        - {$ref: "#/components/schemas/TenantUsage"}
        - type: object
          required: [volumes, snapshot_bytes]
          properties:
            snapshot_bytes: {type: integer, description: File data that only its snapshots have}
            volumes: {type: array, items: {$ref: "#/components/schemas/TenantUsage"}}
    TenantPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Tenant"}}
        total: {type: integer}
    QosRule:
      allOf:
        - {$ref: "#/components/schemas/QosSettings"}
        - type: object
          required: [scope]
          properties:
            scope: {type: string, enum: [total, background, tenant, volume, client]}
            name: {type: string}
    QosSettings:
      type: object
      description: Rates are bytes or operations per second
      properties:
        max_read: {type: integer}
        max_write: {type: integer}
        max_ops: {type: integer}
        min_read: {type: integer}
        min_write: {type: integer}
        min_ops: {type: integer}
        weight: {type: integer}
        p99_us: {type: integer}
    QosStatus:
      allOf:
        - {$ref: "#/components/schemas/QosRule"}
        - type: object
          required: [granted]
          properties:
            granted: {type: object, properties: {read: {type: integer}, write: {type: integer}, ops: {type: integer}}}
            attainment: {type: number, description: Share of the last minute's operations that met the target}
    QosStatusPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/QosStatus"}}
        total: {type: integer}
    VolumeRetention:
      type: object
      required: [volume, retention, retention-max, files, snapshots]
      properties:
        volume: {type: string}
        retention: {type: string}
        retention-after: {type: string}
        retention-max: {type: string}
        files: {type: integer}
        snapshots: {type: integer}
    VolumeRetentionPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/VolumeRetention"}}
        total: {type: integer}
    SnapshotChange:
      type: object
      required: [change, type, path]
      properties:
        change: {type: string}
        type: {type: string}
        path: {type: string}
        path_hex: {type: string}
        old_path: {type: string}
        old_path_hex: {type: string}
    ChangePage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/SnapshotChange"}}
        total: {type: integer}
    SnapshotRestored:
      type: object
      required: [previous_state, restored, removed, unchanged, failed, failures]
      properties:
        previous_state: {type: string}
        restored: {type: integer}
        removed: {type: integer}
        unchanged: {type: integer}
        failed: {type: integer}
        failures: {type: array, items: {type: string}}
    Clone:
      type: object
      required: [name, id]
      properties:
        name: {type: string}
        id: {type: integer}
    Event:
      type: object
      required: [id, time, type, kind, severity, text, node, volume, since, silenced]
      properties:
        id: {type: integer}
        time: {type: integer}
        type: {type: string, enum: [event, raised, cleared]}
        kind: {type: string}
        severity: {type: string, enum: [info, warning, critical]}
        text: {type: string}
        node: {type: integer, nullable: true}
        volume: {type: string, nullable: true}
        since: {type: integer, nullable: true}
        silenced: {type: boolean}
        owner:
          type: object
          nullable: true
          description: Only of the kind soft_quota
          properties:
            uid: {type: integer}
            name: {type: string, nullable: true}
        quota:
          type: object
          description: Only of the kind soft_quota
          properties:
            kind: {type: string}
            id: {type: string}
            name: {type: string, nullable: true, description: Of a user or group. The path of a directory}
    EventPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Event"}}
        total: {type: integer}
    Alert:
      type: object
      required: [kind, severity, text, node, volume, since, silenced_until]
      properties:
        kind: {type: string}
        severity: {type: string, enum: [info, warning, critical]}
        text: {type: string}
        node: {type: integer, nullable: true}
        volume: {type: string, nullable: true}
        since: {type: integer}
        silenced_until: {type: integer, nullable: true}
    AlertPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Alert"}}
        total: {type: integer}
    Silence:
      type: object
      required: [id, kind, node, until, reason, user]
      properties:
        id: {type: string}
        kind: {type: string, nullable: true}
        node: {type: integer, nullable: true}
        until: {type: integer}
        reason: {type: string}
        user: {type: string}
    SilencePage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Silence"}}
        total: {type: integer}
    HistorySample:
      type: object
      required: [time, usable_total, usable_free, raw_total, raw_used, logical, stored, inodes,
        nodes_up, read_bytes, written_bytes, operations, latency_seconds]
      properties:
        time: {type: integer}
        usable_total: {type: integer}
        usable_free: {type: integer}
        raw_total: {type: integer}
        raw_used: {type: integer}
        logical: {type: integer}
        stored: {type: integer}
        inodes: {type: integer}
        nodes_up: {type: integer}
        read_bytes: {type: integer, description: Per second}
        written_bytes: {type: integer, description: Per second}
        operations: {type: number, description: Per second}
        latency_seconds: {type: number}
    History:
      type: object
      required: [step_seconds, samples]
      properties:
        step_seconds: {type: integer}
        samples: {type: array, items: {$ref: "#/components/schemas/HistorySample"}}
    NewApiToken:
      type: object
      required: [name, role]
      properties:
        name: {type: string}
        role: {$ref: "#/components/schemas/Role"}
        tenant: {type: string}
        lifetime: {type: string, description: "Such as 90d; without it, the token does not expire"}
    ApiToken:
      type: object
      required: [id, name, user, role, tenant, created, expires]
      properties:
        id: {type: string}
        name: {type: string}
        user: {type: string}
        role: {$ref: "#/components/schemas/Role"}
        tenant: {type: string, nullable: true}
        created: {type: integer}
        expires: {type: integer, nullable: true}
        token: {type: string, description: Only when it is created}
    ApiTokenPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/ApiToken"}}
        total: {type: integer}
    FileAudit:
      type: object
      required: [seq]
      properties:
        seq: {type: integer}
        change: {type: string}
        time: {type: string}
        path: {type: string}
        old_path: {type: string}
        uid: {type: integer}
        user_name: {type: string}
    FileAuditPage:
      type: object
      required: [items, total, complete]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/FileAudit"}}
        total: {type: integer}
        complete: {type: boolean, description: False if older records may match too}
    AuditRecord:
      type: object
      required: [id, time, user, from, action, arguments, outcome, error]
      properties:
        id: {type: string}
        time: {type: integer}
        user: {type: string}
        from: {type: string}
        action: {type: string}
        arguments: {$ref: "#/components/schemas/Object"}
        outcome: {type: string, enum: [started, done, failed, denied]}
        error: {type: string}
        token: {type: string, description: The ID of the API token that was used}
    SignInMethods:
      type: object
      required: [oidc]
      properties:
        oidc: {type: boolean}
    Message:
      type: object
      required: [message]
      properties:
        message: {type: string}
    ClusterSettings:
      type: object
      required: [tls]
      properties:
        tls: {type: string}
    Upgrade:
      type: object
      required: [level, newest, older_nodes, nodes_away]
      properties:
        level: {type: integer}
        newest: {type: integer}
        older_nodes: {type: array, items: {type: integer}}
        nodes_away: {type: array, items: {type: integer}}
    Scrub:
      type: object
      required: [running, read, of, last_complete, found, repaired]
      properties:
        running: {type: boolean}
        read: {type: integer}
        of: {type: integer}
        last_complete: {type: integer}
        found: {type: integer}
        repaired: {type: integer}
    ScrubStarted:
      type: object
      required: [missed_nodes]
      properties:
        missed_nodes: {type: array, items: {type: integer}}
    Finding:
      type: object
      required: [kind, text, repaired]
      properties:
        kind: {type: string}
        text: {type: string}
        repaired: {type: boolean}
    FsckReport:
      description: The output of `claudefs fsck --json`, with at most 1,000 findings.
      type: object
      required: [inodes, chunks, found, repaired, findings]
      properties:
        inodes: {type: integer}
        chunks: {type: integer}
        found: {type: integer}
        repaired: {type: integer}
        findings: {type: array, items: {$ref: "#/components/schemas/Finding"}}
    Fsck:
      type: object
      required: [state]
      properties:
        state: {type: string, enum: [none, running, done, failed]}
        started: {type: integer}
        repair: {type: boolean}
        phase: {type: string}
        done: {type: integer}
        total: {type: integer}
        error: {type: string}
        report: {$ref: "#/components/schemas/FsckReport"}
    TierConnected:
      type: object
      required: [has_keys]
      properties:
        has_keys: {type: boolean}
    StoreStep:
      type: object
      required: [what, bytes, seconds]
      properties:
        what: {type: string}
        bytes: {type: integer}
        seconds: {type: number}
    StoreSteps: {type: array, items: {$ref: "#/components/schemas/StoreStep"}}
    Prices:
      description: Per 1,000 requests, per GB read, and per GB and month stored.
      type: object
      required: [currency]
      properties:
        currency: {type: string}
        puts: {type: number}
        gets: {type: number}
        read: {type: number}
        stored: {type: number}
        least_days: {type: integer}
    Backup:
      type: object
      required: [seconds, bytes, complete]
      properties:
        seconds: {type: integer}
        bytes: {type: integer}
        complete: {type: boolean}
    Mount:
      type: object
      required: [session, client, mount, from, volume, open_files, dirty_bytes, write_leases, silent_ms, version]
      properties:
        session: {type: string}
        client: {type: integer}
        mount: {type: string}
        from: {type: string}
        volume: {type: string}
        open_files: {type: integer}
        dirty_bytes: {type: integer}
        write_leases: {type: integer}
        silent_ms: {type: integer}
        version: {type: string}
    Lock:
      description: A lock that is held or waited for. Unknown texts are empty.
      type: object
      required: [volume, path, inode, state, kind, exclusive, start, session, owner, mount, pid, program, job]
      properties:
        volume: {type: string}
        path: {type: string}
        inode: {type: string}
        state: {type: string, enum: [held, waiting]}
        kind: {type: string, enum: [flock, fcntl]}
        exclusive: {type: boolean}
        start: {type: integer}
        end: {type: integer, description: The last byte. Missing for a lock to the end of the file.}
        session: {type: string}
        owner: {type: string}
        mount: {type: string}
        pid: {type: integer}
        program: {type: string}
        job: {type: string}
        uid: {type: integer}
        user_name: {type: string}
        age_ms: {type: integer}
    Rights:
      description: Empty lists allow all. A uid entry is a number or a range such as 1000-1999.
      type: object
      properties:
        volumes: {type: array, items: {type: string}}
        uids: {type: array, items: {type: string}}
        read_only: {type: boolean}
        root: {type: boolean}
    Client:
      type: object
      required: [client, name, host, since, revoked, may_use, rights]
      properties:
        client: {type: integer}
        name: {type: string}
        host: {type: string}
        since: {type: integer}
        revoked: {type: boolean}
        may_use: {type: string}
        rights: {$ref: "#/components/schemas/Rights"}
    NewToken:
      type: object
      required: [token, minutes, address]
      properties:
        token: {type: string}
        minutes: {type: integer}
        address: {type: string}
        machines: {type: integer, description: Only for a token with networks}
    NewVolumeToken:
      allOf:
        - {$ref: "#/components/schemas/NewToken"}
        - type: object
          required: [volume_id, addresses]
          properties:
            volume_id: {type: integer}
            addresses: {type: array, items: {type: string}, description: Of all nodes that are up}
    Token:
      type: object
      required: [id, kind, name, expires, machines, enrolled, networks]
      properties:
        id: {type: string}
        kind: {type: string, enum: [client, node]}
        name: {type: string}
        expires: {type: integer}
        machines: {type: integer, description: How many addresses may use it}
        enrolled: {type: integer, description: How many have}
        networks: {type: array, items: {type: string}, description: Empty for a single-use token}
    Export:
      description: The path is /VOLUME or /VOLUME/DIRECTORY. The rest are the options of `claudefs export add`.
      type: object
      required: [path, to]
      properties:
        path: {type: string}
        to: {type: array, items: {type: string}}
        read_only_to: {type: array, items: {type: string}}
        read_only: {type: boolean}
        security: {type: array, items: {type: string, enum: [sys, krb5, krb5i, krb5p]}}
        squash: {type: string, enum: [root, all, none]}
        client_ports: {type: string, enum: [reserved, any]}
        anon_uid: {type: integer}
        anon_gid: {type: integer}
    Address:
      type: object
      required: [address, node, since]
      properties:
        address: {type: string}
        node: {type: string}
        since: {type: integer}
    SpaceUse:
      type: object
      required: [name, bytes, inodes]
      properties:
        name: {type: string}
        bytes: {type: integer}
        inodes: {type: integer}
        user_name: {type: string}
        group_name: {type: string}
    VolumeSpace:
      allOf:
        - {$ref: "#/components/schemas/SpaceUse"}
        - type: object
          required: [users, groups]
          properties:
            users: {type: array, items: {$ref: "#/components/schemas/SpaceUse"}}
            groups: {type: array, items: {$ref: "#/components/schemas/SpaceUse"}}
    SpaceMap:
      type: object
      required: [bytes, volumes]
      properties:
        bytes: {type: integer}
        volumes: {type: array, items: {$ref: "#/components/schemas/VolumeSpace"}}
    MountPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Mount"}}
        total: {type: integer}
    LockPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Lock"}}
        total: {type: integer}
    ClientPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Client"}}
        total: {type: integer}
    TokenPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Token"}}
        total: {type: integer}
    ExportPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Export"}}
        total: {type: integer}
    AddressPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Address"}}
        total: {type: integer}
    NodePage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Node"}}
        total: {type: integer}
    DiskPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Disk"}}
        total: {type: integer}
    VolumeUsagePage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/VolumeUsage"}}
        total: {type: integer}
    TrashEntryPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/TrashEntry"}}
        total: {type: integer}
    QuotaPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Quota"}}
        total: {type: integer}
    UserPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/User"}}
        total: {type: integer}
    AuditRecordPage:
      type: object
      required: [items, total]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/AuditRecord"}}
        total: {type: integer}
