// Written by `cargo xtask bless` from proto/proto/millet/admin/v1.

declare namespace Admin {
  interface Methods {
    GetStatus: [GetStatusRequest, GetStatusResponse];
    ListOperations: [ListOperationsRequest, ListOperationsResponse];
    DrainNode: [DrainNodeRequest, DrainNodeResponse];
    UndrainNode: [UndrainNodeRequest, UndrainNodeResponse];
    GetGrain: [GetGrainRequest, GetGrainResponse];
    GetState: [GetStateRequest, GetStateResponse];
    GetCaller: [GetCallerRequest, GetCallerResponse];
    GetActivity: [GetActivityRequest, GetActivityResponse];
    SearchGrains: [SearchGrainsRequest, ListGrainsResponse];
    ListEvents: [ListEventsRequest, ListEventsResponse];
    ListMethods: [ListMethodsRequest, ListMethodsResponse];
    ListTables: [ListTablesRequest, ListTablesResponse];
    ListRows: [ListRowsRequest, ListRowsResponse];
    CallGrain: [CallGrainRequest, CallGrainResponse];
    ListStored: [ListStoredRequest, ListStoredResponse];
    ListInboxes: [ListInboxesRequest, ListInboxesResponse];
    ShowInbox: [ShowInboxRequest, ShowInboxResponse];
    RetryMessages: [RetryMessagesRequest, RetryMessagesResponse];
    GetLeaseHistory: [GetLeaseHistoryRequest, GetLeaseHistoryResponse];
    ListShards: [ListShardsRequest, ListShardsResponse];
    ListClients: [ListClientsRequest, ListClientsResponse];
    GetClient: [GetClientRequest, GetClientResponse];
    ListRooms: [ListRoomsRequest, ListRoomsResponse];
    GetRoom: [GetRoomRequest, GetRoomResponse];
    ListChanges: [ListChangesRequest, ListChangesResponse];
    DiffPast: [DiffPastRequest, DiffPastResponse];
    ListReminders: [ListRemindersRequest, ListRemindersResponse];
    ListIndexes: [ListIndexesRequest, ListIndexesResponse];
    QueryIndex: [QueryIndexRequest, QueryIndexResponse];
    ListTasks: [ListTasksRequest, ListTasksResponse];
    ShowTask: [ShowTaskRequest, ShowTaskResponse];
    RetryTask: [ChangeTaskRequest, ChangeTaskResponse];
    CancelTask: [ChangeTaskRequest, ChangeTaskResponse];
  }
  interface CallGrainRequest { name?: GrainName; method: string; argumentsJson: string }
  interface CallGrainResponse { resultJson: string }
  interface ChangeCause { method: string; caller: string; sender: string; user: string; sinceMs: string }
  interface ChangeFilter { method?: string; build?: string; state?: string; fromMs?: string; toMs?: string }
  interface ChangeTaskRequest { task?: TaskName; options?: WriteOptions }
  interface ChangeTaskResponse { result?: WriteResult }
  interface ClientState { user: string; node: string; address: string; connectedMs: string }
  interface DataFileState { path: string; sha256: string; problem?: string }
  interface DiffPastRequest { name?: GrainName; from?: HistoryPoint; to?: HistoryPoint; state?: string }
  interface DiffPastResponse { differences: Difference[]; omitted: string }
  interface Difference { state: string; row: string; path: string; old?: string; new?: string; secret: boolean }
  interface DrainNodeRequest { node: string; options?: WriteOptions }
  interface DrainNodeResponse { result?: WriteResult; activations: string; shards: string }
  interface Event { revision: string; kind: string; what: string; timeMs: string; node: string; nodeName: string; session: string; subject: string; grant: string; why: string; index: number }
  interface FailingLink { from: string; to: string }
  interface GetActivityRequest { type: string }
  interface GetActivityResponse { endMs: string; stepMs: number; steps: Traffic[]; lastMinute?: Traffic; types: TypeTraffic[]; hot: HotGrain[]; slow: SlowGrain[]; notes: string[]; methods: MethodTraffic[]; errors: MethodError[] }
  interface GetCallerRequest {  }
  interface GetCallerResponse { name: string; permission: string; node: string }
  interface GetClientRequest { user: string }
  interface GetClientResponse { user: string; state: string; session: string; node: string; rooms: string[]; kicked?: string }
  interface GetGrainRequest { name?: GrainName; state: boolean }
  interface GetGrainResponse { owner?: Owner; grain?: GrainState; states: Record<string, string>; failures: GrainFailure[]; notes: string[] }
  interface GetLeaseHistoryRequest { name?: GrainName }
  interface GetLeaseHistoryResponse { events: LeaseEvent[]; knownFrom: string; member: string }
  interface GetRoomRequest { name: string }
  interface GetRoomResponse { room?: RoomState; stream: string; published: string; windowMs: string; history: number; missing: string[] }
  interface GetStateRequest { name?: GrainName; state: string }
  interface GetStateResponse { states: StoredState[] }
  interface GetStatusRequest {  }
  interface GetStatusResponse { cluster: string; version: string; health: string; revision: string; groups: GroupState[]; members: MemberState[]; nodes: NodeState[]; types: TypeCount[]; warnings: string[]; leases?: string; unowned: UnownedShards[]; failingLinks: FailingLink[] }
  interface GrainFailure { agoMs: string; method: string; what: string }
  interface GrainFilter { type: string; node: string; idleMs: string; mailbox: number; runningMs: string; quarantined: boolean }
  interface GrainMethod { name: string; arguments: string[]; outside: boolean }
  interface GrainName { type: string; key: string }
  interface GrainState { name?: GrainName; node: string; nodeName: string; phase: string; mailbox: number; running: string; runningMs: string; idleMs: string; session: string; grant: string; generation: number; activation: number; shard?: number; quarantinedMs: string }
  interface GroupState { name: string; leader: string; term: string; committed: string; applied: string }
  interface HistoryEntry { number: string; timeMs: string; causes: ChangeCause[]; build: string; transaction: string; states: string[]; gaps: string[]; partners: string[]; receivers: string[] }
  interface HistoryPoint { timeMs?: string; before?: string }
  interface HotGrain { name?: GrainName; nodeName: string; callsPerSecond: number }
  interface InboxMessage { id: string; state: string; sender?: GrainName; method: string; argumentsJson: string; arguments: string; sentMs: string; dueMs: string; parkedMs: string; reason: string }
  interface InboxState { name?: GrainName; due: string; timed: string; parked: string; lateMs: string }
  interface IndexBound { keyJson: string; isExcluded: boolean }
  interface IndexEntry { keyJson: string; grainKey: string; rowJson?: string; shownJson: string }
  interface IndexName { type: string; name: string; version?: number }
  interface IndexStatus { index?: IndexName; state: string; isUnique: boolean; phase: string; readCount: string; reachedKey?: string; markedKeys: string[]; usedMs: string }
  interface LeaseEvent { revision: string; timeMs: string; what: string; node: string; nodeName: string; session: string; grant: string; why: string }
  interface ListChangesRequest { name?: GrainName; filter?: ChangeFilter; page?: Page }
  interface ListChangesResponse { changes: HistoryEntry[]; nextToken: string; retentionMs: string }
  interface ListClientsRequest { after: string; limit: number }
  interface ListClientsResponse { clients: ClientState[]; missing: string[]; more: boolean }
  interface ListEventsRequest { kinds: string[] }
  interface ListEventsResponse { events: Event[] }
  interface ListGrainsRequest { filter?: GrainFilter; order: string; page?: Page }
  interface ListGrainsResponse { grains: GrainState[]; nextToken: string; missing: string[] }
  interface ListInboxesRequest { type: string; key?: string; parked: boolean; token: string }
  interface ListInboxesResponse { inboxes: InboxState[]; nextToken: string }
  interface ListIndexesRequest { type: string }
  interface ListIndexesResponse { indexes: IndexStatus[] }
  interface ListMethodsRequest { type: string }
  interface ListMethodsResponse { methods: GrainMethod[] }
  interface ListOperationsRequest {  }
  interface ListOperationsResponse { operations: OperationRecord[] }
  interface ListRemindersRequest { filter?: ReminderFilter; token: string }
  interface ListRemindersResponse { reminders: ReminderState[]; nextToken: string }
  interface ListRoomsRequest { after: string; limit: number }
  interface ListRoomsResponse { rooms: RoomState[]; missing: string[]; more: boolean }
  interface ListRowsRequest { name?: GrainName; store: string; table: string; token: string; operationId: string }
  interface ListRowsResponse { lines: string[]; nextToken: string }
  interface ListShardsRequest { type: string }
  interface ListShardsResponse { shards: ShardInfo[]; revision: string; notes: string[]; formerCounts: number[] }
  interface ListStoredRequest { type: string; page?: Page }
  interface ListStoredResponse { grains: StoredGrain[]; nextToken: string; skippedStores: string[] }
  interface ListTablesRequest { name?: GrainName }
  interface ListTablesResponse { tables: StoredTable[] }
  interface ListTasksRequest { type: string; key?: string; states: string[]; token: string }
  interface ListTasksResponse { tasks: StoredTask[]; nextToken: string; unreadable: GrainName[] }
  interface MemberState { id: string; addr: string; voter: boolean; answers: boolean; lag: string[] }
  interface MessageFilter { type: string; key?: string; id?: string }
  interface MethodError { name?: GrainName; nodeName: string; method: string; timeMs: string; text?: string }
  interface MethodTraffic { method: string; lastMinute?: Traffic }
  interface NodeState { id: string; name: string; session: string; state: string; peerAddr: string; apiAddr: string; answers: boolean; version: string; lag: string; sessionAgeMs: string; uptimeMs: string; activations: string; turns: string; ready: boolean; validForMs: string; memoryBytes: string; types: string[]; member: string; quarantined: string; certificateEndsInMs?: string; labels: Record<string, string>; waitsFor: string; build: string; files: DataFileState[]; isSetAside: boolean }
  interface OperationRecord { operationId: string; method: string; timeMs: string; from: string; request: string; outcome: string }
  interface Owner { node: string; nodeName: string; session: string; grant: string; generation: number; shard?: number }
  interface Page { size: number; token: string }
  interface QueryIndexRequest { index?: IndexName; from?: IndexBound; to?: IndexBound; isReverse: boolean; cursor: string; limit: number }
  interface QueryIndexResponse { entries: IndexEntry[]; nextCursor: string }
  interface ReminderFilter { type: string; key?: string; name?: string }
  interface ReminderState { type: string; key: string; name: string; method: string; dueInMs: string; schedule: string; failures: number; parked: boolean; version: number }
  interface RetryMessagesRequest { filter?: MessageFilter; options?: WriteOptions; anyVersion: boolean }
  interface RetryMessagesResponse { result?: WriteResult }
  interface RoomState { name: string; members: string; nodes: string[] }
  interface SearchGrainsRequest { list?: ListGrainsRequest; keyContains: string }
  interface ShardInfo { type: string; shard: number; state: string; node: string; nodeName: string; grant: string; toName: string; generation: number; pinnedTo: string }
  interface ShowInboxRequest { name?: GrainName; parked: boolean; token: string }
  interface ShowInboxResponse { messages: InboxMessage[]; nextToken: string }
  interface ShowTaskRequest { task?: TaskName }
  interface ShowTaskResponse { task?: StoredTask }
  interface SlowGrain { name?: GrainName; nodeName: string; method: string; tookMs: number }
  interface StoredGrain { name?: GrainName; states: string[] }
  interface StoredState { name: string; version: string; stored: boolean; bytes: string; value?: string; problem: string }
  interface StoredStep { name: string; undo: boolean; state: string; attempts: number; error: string }
  interface StoredTable { store: string; name: string; rows: string }
  interface StoredTask { grain?: GrainName; id: string; name: string; function: string; state: string; cancelled: boolean; startedMs: string; dueMs: string; step: string; attempts: number; error: string; progressJson: string; resultJson: string; steps: StoredStep[] }
  interface TaskName { grain?: GrainName; name?: string; id?: string }
  interface Traffic { callsPerSecond: number; errorsPerSecond: number; p99Ms?: number }
  interface TypeCount { type: string; ownership: string; shards: number; active: string }
  interface TypeTraffic { type: string; lastMinute?: Traffic; calls: string[] }
  interface UndrainNodeRequest { node: string; options?: WriteOptions }
  interface UndrainNodeResponse { result?: WriteResult }
  interface UnownedShards { type: string; count: number; shards: number; isHosted: boolean }
  interface WriteOptions { operationId: string; dryRun: boolean; ifRevision: string; timeoutMs: string; confirm: string }
  interface WriteResult { operationId: string; done: boolean; steps: string[]; revision: string }
}
