openapi: 3.0.3
info:
  title: ClaudeFS management API
  version: "1"
  description: >-
    Sizes are in bytes, and times in seconds since 1970. `x-role` is the least role that an operation needs.
    Responses may have more fields than are listed. Requests with unknown fields are refused.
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
  /health:
    get:
      operationId: getHealth
      summary: State and problems, also while the cluster is down
      x-role: viewer
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Health"}}}}
        default: {$ref: "#/components/responses/Error"}
  /status:
    get:
      operationId: getStatus
      summary: Space, redundancy and alerts, refreshed every 5 seconds
      x-role: viewer
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Status"}}}}
        default: {$ref: "#/components/responses/Error"}
  /load:
    get:
      operationId: getLoad
      summary: The 50 busiest volumes, clients and users
      x-role: viewer
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Load"}}}}
        default: {$ref: "#/components/responses/Error"}
  /load/history:
    get:
      operationId: getLoadHistory
      summary: The total load of the last 10 minutes
      x-role: viewer
      responses:
        "200":
          description: OK
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/LoadSample"}}}}
        default: {$ref: "#/components/responses/Error"}
  /nodes:
    get:
      operationId: listNodes
      summary: Nodes
      x-role: viewer
      parameters: &paging
        - {name: q, in: query, description: Only items with this text in a string field, schema: {type: string}}
        - {name: offset, in: query, schema: {type: integer, minimum: 0, default: 0}}
        - {name: limit, in: query, schema: {type: integer, minimum: 0, maximum: 1000, default: 100}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/NodePage"}}}}
        default: {$ref: "#/components/responses/Error"}
  /nodes/{node}/drain:
    parameters: [{name: node, in: path, required: true, schema: {type: integer}}]
    post:
      operationId: drainNode
      summary: Start moving all data off a node
      x-role: operator
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /nodes/{node}/maintenance:
    parameters: [{name: node, in: path, required: true, schema: {type: integer}}]
    post:
      operationId: maintainNode
      summary: Postpone rebuilds for a node, by default for 4 hours
      x-role: operator
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/Maintenance"}}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /nodes/{node}/use:
    parameters: [{name: node, in: path, required: true, schema: {type: integer}}]
    post:
      operationId: useNode
      summary: End draining or maintenance
      x-role: operator
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /disks:
    get:
      operationId: listDisks
      summary: Disks of the nodes that answer
      x-role: viewer
      parameters: *paging
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/DiskPage"}}}}
        default: {$ref: "#/components/responses/Error"}
  /tier:
    get:
      operationId: getTier
      summary: The object store
      x-role: viewer
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Tier"}}}}
        default: {$ref: "#/components/responses/Error"}
  /volumes:
    get:
      operationId: listVolumes
      summary: Volumes with their usage
      x-role: viewer
      parameters: *paging
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/VolumeUsagePage"}}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: createVolume
      summary: Create a volume
      x-role: operator
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/NewVolume"}}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Volume"}}}}
        default: {$ref: "#/components/responses/Error"}
  /volumes/{volume}:
    parameters: [{name: volume, in: path, required: true, schema: {type: string}}]
    patch:
      operationId: changeVolume
      summary: Change a volume's policy
      x-role: admin
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/Policy"}}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Volume"}}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteVolume
      summary: Delete a volume
      x-role: admin
      parameters: [{name: purge, in: query, description: Also if it is not empty, schema: {type: boolean}}]
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /volumes/{volume}/quota:
    parameters: [{name: volume, in: path, required: true, schema: {type: string}}]
    patch:
      operationId: changeQuota
      summary: Limit a volume, or a user or group in it
      x-role: operator
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/QuotaChange"}}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {type: object}}}}
        default: {$ref: "#/components/responses/Error"}
  /volumes/{volume}/trash:
    parameters: [{name: volume, in: path, required: true, schema: {type: string}}]
    get:
      operationId: listTrash
      summary: Deleted files of all users
      x-role: admin
      parameters: *paging
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/TrashEntryPage"}}}}
        default: {$ref: "#/components/responses/Error"}
  /volumes/{volume}/trash/restore:
    parameters: [{name: volume, in: path, required: true, schema: {type: string}}]
    post:
      operationId: restore
      summary: Restore a file, or a directory with its contents
      x-role: admin
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/Restore"}}}}
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/Restored"}}}}
        default: {$ref: "#/components/responses/Error"}
  /quotas:
    get:
      operationId: listQuotas
      summary: Usage and limits, largest first
      x-role: viewer
      parameters: *paging
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/QuotaPage"}}}}
        default: {$ref: "#/components/responses/Error"}
  /users:
    get:
      operationId: listUsers
      summary: Users of this gateway
      x-role: admin
      parameters: *paging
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
  /audit:
    get:
      operationId: listAudit
      summary: Records in the last MiB of the audit log, newest first
      x-role: admin
      parameters: *paging
      responses:
        "200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/AuditRecordPage"}}}}
        default: {$ref: "#/components/responses/Error"}
  /audit/export:
    get:
      operationId: exportAudit
      summary: The whole audit log
      x-role: admin
      responses:
        "200": {description: OK, content: {application/jsonl: {}}}
        default: {$ref: "#/components/responses/Error"}
components:
  securitySchemes:
    token: {type: http, scheme: bearer}
    cookie: {type: apiKey, in: cookie, name: __Host-claudefs}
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
        problems: {type: array, items: {$ref: "#/components/schemas/Problem"}}
    Status:
      type: object
      description: The output of `claudefs status --json` without `nodes`. Only the main fields are listed here.
      required: [space, redundancy, counts, alerts]
      properties:
        space: {$ref: "#/components/schemas/Space"}
        redundancy: {$ref: "#/components/schemas/Redundancy"}
        counts: {$ref: "#/components/schemas/Counts"}
        alerts: {type: array, items: {type: string}}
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
    LoadSample:
      allOf:
        - {$ref: "#/components/schemas/Rates"}
        - type: object
          required: [time]
          properties:
            time: {type: integer}
    Load:
      type: object
      required: [total, volumes, clients, users, silent_nodes]
      properties:
        total: {$ref: "#/components/schemas/Rates"}
        volumes: {type: array, items: {$ref: "#/components/schemas/LoadRow"}}
        clients: {type: array, items: {$ref: "#/components/schemas/LoadRow"}}
        users: {type: array, items: {$ref: "#/components/schemas/LoadRow"}}
        silent_nodes: {type: array, items: {type: integer}}
    Node:
      type: object
      required: [id, address, state, mode, version, raw_used, raw_total, shards_led]
      properties:
        id: {type: integer}
        address: {type: string}
        state: {type: string}
        mode: {type: string, enum: [active, draining, maintenance]}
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
    Maintenance:
      type: object
      properties:
        hours: {type: integer}
    Tier:
      type: object
      description: The output of `claudefs tier status --json`. Only the main fields are listed here.
      required: [state, endpoint, bucket, prefix, stored, only_there, waiting, objects]
      properties:
        state: {type: string, enum: ["on", "off", leaving]}
        endpoint: {type: string}
        bucket: {type: string}
        prefix: {type: string}
        stored: {type: integer}
        only_there: {type: integer}
        waiting: {type: integer}
        objects: {type: integer}
    Policy:
      type: object
      description: The keys and values of `claudefs volume set`.
      properties:
        compression: {type: string}
        encryption: {type: string, enum: ["on", "off"]}
        dedupe: {type: string, enum: [cluster, volume]}
        names: {type: string, enum: [sync, fast]}
        trash: {type: string}
        ec: {type: string}
        tier: {type: string}
        tier-after: {type: string}
    NewVolume:
      allOf:
        - {$ref: "#/components/schemas/Policy"}
        - type: object
          required: [name]
          properties:
            name: {type: string}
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
        kind: {type: string, enum: [volume, user, group, directory]}
        volume_name: {type: string}
        id: {type: string}
        bytes: {type: integer}
        inodes: {type: integer}
        limit_bytes: {type: integer}
        limit_inodes: {type: integer}
        soft_bytes: {type: integer}
        soft_inodes: {type: integer}
    QuotaChange:
      type: object
      description: Omitted limits stay as they are, and 0 removes one. `id` is a numeric uid or gid.
      required: [kind]
      properties:
        kind: {type: string, enum: [volume, user, group]}
        id: {type: string}
        limit_bytes: {type: integer}
        limit_inodes: {type: integer}
        soft_bytes: {type: integer}
        soft_inodes: {type: integer}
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
    Restore:
      type: object
      required: [id]
      properties:
        id: {type: string}
        to: {type: string}
    Restored:
      type: object
      required: [files, directories]
      properties:
        files: {type: integer}
        directories: {type: integer}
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
