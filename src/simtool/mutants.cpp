#include <algorithm>

#include <cstdio>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/mutant.h"
#include "base/probe.h"
#include "simtool/children.h"
#include "simtool/commands.h"
#include "simtool/mutant_tests.h"
#include "simtool/totals.h"
#include "simtool/worker.h"
#include "simulator/damage_drill.h"

namespace claudefs::simtool {

#ifdef CLAUDEFS_MUTANTS
namespace {

// Mutants that only the tests of one module can find: they break rules that no workload here touches, or they
// are in the consensus core, whose own simulation finds them much faster.
struct UnitTest {
  std::string_view prefix, program, filter;
  // See MutantTest. A wrong value leaves the mutant alive.
  bool fails_with_it = false;
};
constexpr UnitTest kUnitTests[] = {
    {"raft_sign_", "test_simulator", "Renewals.*", true},
    {"meta_board_", "test_simulator", "Renewals.*", true},
    {"replay_", "test_simulator", "OutageJobs.the_oracle_notices_seeded_bugs"},
    {"replay_keeps_recalled_file_last", "test_client", "SlowReplayTest.a_recalled_file*", true},
    {"replay_reorders_queue", "test_client", "RecoveryTest.a_recalled_file_does_not*", true},
    {"replay_delays_every_recall", "test_client", "SlowReplayTest.a_directory*", true},
    {"recovery_drops_outcome", "test_client", "RecoveryTest.*", true},
    {"recovery_forgets_snapshot", "test_simulator", "Names/KilledMount.*", true},
    {"recovery_hides_error", "test_simulator", "Names/KilledMount.*", true},
    {"recovery_keeps_quota", "test_simulator", "Names/KilledMount.*", true},
    {"recovery_leaves_kernel_attributes", "test_access_fuse", "FuseRecoveryTest.TheKernelDropsTheAttr*",
     true},
    {"recovery_returns_leases_early", "test_simulator", "Names/KilledMount.*", true},
    {"recovery_trusts_damaged_records", "test_simulator", "Names/KilledMount.*", true},
    {"recovery_", "test_simulator", "RecoveryJobs.*", true},
    {"fuse_trusts_inherited_mode", "test_access_fuse", "FuseRecoveryTest.TheMountChecks*", true},
    {"fuse_serves_crashing_request", "test_access_fuse", "FuseRecoveryTest.*", true},
    {"range_leases_", "test_simulator", "SharedFiles.*", true},
    {"bulk_recall_", "test_client", "BulkRecallTest.*", true},
    {"sharing_estimates_when_idle", "test_simulator", "SharedDirectoryJobs.the_oracle_notices_seeded_bugs"},
    {"sharing_", "test_client", "*ContestedDirectoryTest.*", true},
    {"snapshot_", "test_simulator", "SnapshotJobs.*", true},
    {"feed_", "test_simulator", "SnapshotJobs.*", true},
    {"site_mixes_journals", "test_simulator", "TwoSites.keep_a_journal*", true},
    {"site_reuses_directory_id", "test_simulator", "TwoSites.replace_a_directory*", true},
    {"site_forgets_intent", "test_simulator", "TwoSites.skip_holes", true},
    {"site_point_", "test_simulator", "RecoveryPoints*", true},
    {"site_dates_by_commit", "test_simulator", "TwoSites.date_a_delayed*", true},
    {"retention_", "test_simulator", "RetentionJobs.*", true},
    {"purge_", "test_manage", "Purge.*", true},
    {"usage_", "test_manage", "UsageHistory.*", true},
    {"qos_cap_per_client", "test_qos", "Qos.weights_nest*", true},
    {"qos_node_trusts_clients", "test_qos", "Enforcement.more_requests*", true},
    {"qos_node_blocks_recall", "test_qos", "Enforcement.writes*", true},
    {"qos_node_floor_", "test_qos", "Enforcement.the_reactors*", true},
    {"qos_node_charges_", "test_qos", "Enforcement.a_cooperative*", true},
    {"qos_", "test_qos", "Qos.*", true},
    {"events_", "test_events", "History.*", true},
    {"tenant_", "test_qos", "Tenants.*", true},
    {"site_", "test_simulator", "TwoSites.never_mix*:SiteRuns.*", true},
    {"meta_quota_queue_grows", "test_simulator", "QuotaQueue.*", true},
    {"data_space_reserved_twice", "test_simulator", "Space.buffered_bytes_keep_*", true},
    {"meta_evicts_trash_of_others", "test_simulator", "Space.at_a_quota_*", true},
    {"meta_cache_", "test_simulator", "CacheVolume.*", true},
    {"kv_partial_hit", "test_simulator", "CacheVolume.a_lost_value*", true},
    {"data_promotes_on_old_figures", "test_simulator", "LearnedTier.a_burst*", true},
    {"data_outage_ignores_", "test_data", "Background.AnUnavailableShard*", true},
    {"client_keeps_old_routes", "test_simulator", "LargeCluster.keep_alives_follow*", true},
    {"client_detaches_with_leases", "test_simulator", "LargeCluster.a_session_detaches*", true},
    {"meta_change_log_spans_snapshot", "test_meta", "ChangeLog.*", true},
    {"meta_ignores_data_version", "test_access_s3", "S3MountRace.*", true},
    {"meta_ignores_preconditions", "test_access_s3", "S3Fencing.*", true},
    {"client_new_handle_misses_failure", "test_client", "FileSystemTest.ALossThatNobody*", true},
    {"client_quota_drops_accepted_bytes", "test_client", "Names/QuotaTest.bytes_from_before*", true},
    {"client_quota_drops_mapped_stores", "test_client", "Names/QuotaTest.a_new_limit_keeps*", true},
    {"meta_quota_excuses_new_writes", "test_client", "Names/QuotaTest.a_new_limit_binds*", true},
    {"client_write_moves_with_append", "test_client", "FileSystemTest.WritesBeyondAPending*", true},
    {"client_append_overtakes_tail", "test_client", "FileSystemTest.AppendsMixed*", true},
    {"client_forgets_failed_write_back", "test_client", "FileSystemTest.ALostWriteIsTold*", true},
    {"client_obeys_rollback", "test_access_fuse", "Kernels/Interleavings.AFailedWriteRemovesNoBytes*", true},
    {"client_cold_lookup_", "test_simulator", "Seeds/ColdLookups.*", true},
    {"fuse_caches_private_names", "test_access_fuse", "SquashedNames.*", true},
    {"client_loan_keeps_writes", "test_client", "Loans.*", true},
    {"client_forgets_duplicates", "test_simulator", "LargeChunks.chunks_stay_small*", true},
    {"data_anchors_ignored", "test_simulator", "LargeChunks.reshuffled*", true},
    {"data_group_loses_order", "test_simulator", "Seeds/LargeChunksUnderFaults.*/0", true},
    {"data_group_outlives_pin", "test_data", "ChunkGroups.TheResultHolds*", true},
    {"data_rival_stays_whole", "test_data", "ChunkGroups.SmallChunksBecome*", true},
    {"data_batch_without_hook", "test_data", "Homes.ACopyIsFound*", true},
    {"data_home_claim_ignored", "test_data", "Homes.ConcurrentWriters*", true},
    {"data_homes_by_stale_map", "test_data", "Homes.AreNotUsed*", true},
    {"data_hook_outlives_chunk", "test_data", "Homes.HooksGo*", true},
    {"data_plaintext_bypasses_tls", "test_data", "Strips.BypassTls*", true},
    {"net_payload_tag_ignored", "test_net", "*Bypass.AChangedPayload*", true},
    {"data_joins_without_gap", "test_data", "JoinedReads.*", true},
    {"data_batch_repeats_first_read", "test_data", "ReadBatches.AtDepth64*", true},
    {"client_evicted_extents_are_holes", "test_client", "ExtentCache.AFullCache*", true},
    {"meta_extents_outlive_rewrite", "test_simulator", "LargeFiles.a_later_reader*", true},
    {"data_balance_overfills", "test_simulator", "WideStripes.balancing_does_not*", true},
    {"data_old_record_reads_the_store", "test_simulator", "WideStripes.a_mount_with_old_records*", true},
    {"node_drain_ignores_narrowing", "test_simulator", "WideStripes.a_drain_is_refused*", true},
    {"data_narrows_without_room", "test_simulator", "WideStripes.*only_while_there*", true},
    {"data_rebuilds_on_full_node", "test_simulator", "WideStripes.a_rebuild_does_not_fill*", true},
    {"data_warm_forgets_flash", "test_data", "Tier.WantedContentStays*", true},
    {"data_evicts_unseen", "test_data", "Tier.AnObjectThatIsGoneIsNoticedBeforeItIsNeeded", true},
    {"data_rewrites_unseen", "test_data", "Tier.AnObjectStaysWhenTheOneForItsRestIsLost", true},
    {"data_one_loss_at_a_time", "test_data", "Tier.AStoreThatLostAllGetsAllAgain", true},
    {"data_stores_what_is_to_stay", "test_data", "Tier.WhatAVolumeKeepsToItself*", true},
    {"data_move_forgets_volume", "test_data", "Tier.WhatAVolumeKeepsToItself*", true},
    {"data_shared_is_kept_back", "test_data", "Tier.WhatAnotherVolumeReliesOn*", true},
    {"data_move_forgets_pin", "test_data", "Tier.PinnedContentIsKeptWhereItMoves", true},
    {"data_evicts_before_pins_are_known", "test_data", "Tier.NewContentStaysUntil*", true},
    {"data_pin_not_noted", "test_data", "Tier.PinnedFilesStayOnFlash*", true},
    {"data_copies_wait_for_flash", "test_data", "Tier.CopiesOfTheMetadataDoNotWait*", true},
    {"data_evicts_what_is_not_stored", "test_data", "Tier.OnlyWhatIsStoredMayLeaveFlash", true},
    {"meta_copy_forgets_removed", "test_meta", "ShardCut.ChangesMakeAnEarlierOneTheLater", true},
    {"meta_copy_forgets_failed_one", "test_meta", "ShardCut.ChangesReachBackOverCutsOfWhichNothingCame",
     true},
    {"data_restore_drops_uploads", "test_simulator", "Backup.HoldsWhatWasSynced*", true},
    {"data_backup_skips_deleted", "test_simulator", "Backup.HoldsWhatWasSynced*", true},
    {"backup_base_not_required", "test_simulator", "BackupJobs.AReferenceRequires*", true},
    {"backup_complete_although_turned_off", "test_simulator", "BackupJobs.OneWhoseUploads*", true},
    {"backup_complete_before_scan", "test_simulator", "BackupJobs.AreIncomplete*", true},
    {"backup_consolidation_forgets_cache", "test_meta", "InlineRegions.what_was_written*", true},
    {"backup_ends_with_coordinator", "test_simulator", "SlowBackup.ItsWriters*", true},
    {"backup_ends_with_leadership", "test_simulator", "SlowBackup.ItsWriters*", true},
    {"backup_followers_do_not_cut", "test_simulator", "SlowBackup.ANewLeader*", true},
    {"backup_move_forgets_requirement", "test_simulator", "Each/BackupScripts.LeaveNoGap/0", true},
    {"backup_new_leader_forgets_moment", "test_simulator", "SlowBackup.WaitsForItsContent*", true},
    {"backup_off_forgets_requirement", "test_simulator", "BackupJobs.AnArchiveThatIsRewritten*", true},
    {"backup_passes_lost_object", "test_simulator", "BackupJobs.WaitForATiered*", true},
    {"backup_policy_releases_segments", "test_simulator", "BackupJobs.SharedContentStays*", true},
    {"backup_reference_follows_later_policy", "test_simulator", "BackupJobs.AReferenceInFlight*", true},
    {"backup_reference_requires_nothing", "test_simulator", "BackupJobs.AReferenceRequires*", true},
    {"backup_repack_forgets_requirement", "test_simulator", "BackupJobs.ARepackedArchive*", true},
    {"backup_repack_passes_moment", "test_meta", "InlineRegions.a_chunk_that_a_backup*", true},
    {"backup_rewrite_forgets_archive", "test_simulator", "Each/BackupScripts.LeaveNoGap/2", true},
    {"backup_scan_requires_nothing", "test_simulator", "Each/BackupScripts.LeaveNoGap/3", true},
    {"backup_upgrade_leaves_gaps", "test_simulator", "Each/BackupScripts.LeaveAGapAtLevel4*/3", true},
    {"data_refusal_counts_as_damage", "test_simulator", "Backup.EvictedDataIsUnavailable*", true},
    {"node_idle_shards_take_room", "test_simulator", "FullDeviceOfManyShards.*", true},
    {"node_ignores_takeover", "test_simulator", "Backup.ARestoreRefusesOrFences*", true},
    {"node_continues_abandoned_backup", "test_simulator", "Backup.AbandonedOnes*", true},
    {"node_backup_unverified", "test_node", "MetadataCopierTest.ReplacesALostPart", true},
    {"node_copy_forgets_a_part", "test_node", "MetadataCopierTest.GoesOnFromTheLastOneThatIsWhole", true},
    {"node_merge_drops_rows", "test_node", "MetadataCopierTest.MergesIncrements*", true},
    {"node_copy_takes_shared_objects", "test_node", "KeptCopies.ACopyThatGoesLeavesWhatOthersName", true},
    {"net_speaks_to_anybody", "test_net", "Rpc.AnotherNodeThanTheExpectedOneIsNotSpokenTo", true},
    {"net_fabric_trusts_bytes", "test_net", "FabricCalls.EachFault*", true},
    {"net_proxy_ends_with_request", "test_net", "SimulatedDispatch.AForwardedChannel*", true},
    {"net_renewal_stays_on_its_reactor", "test_net", "SimulatedDispatch.Renewal*", true},
    {"net_anybody_calls", "test_net", "Tls.AnEnrolledClientMayCallWhatIsOpenedToIt", true},
    {"meta_token_any_network", "test_simulator", "SharedTokens.*", true},
    {"meta_token_forgets_count", "test_simulator", "SharedTokens.*", true},
    {"meta_token_readmits_revoked", "test_meta", "SharedClients.*", true},
    {"meta_token_", "test_meta", "Clients.*", true},
    {"meta_client_leaves_volume", "test_meta", "Guard.*", true},
    {"meta_reader_writes", "test_meta", "Guard.*", true},
    {"meta_session_of_another", "test_simulator", "Intruders.no_session_of_another_is_ended", true},
    {"cluster_nobody_asks_for_nodes", "test_cluster", "Membership.EveryoneLearnsOfANewNode", true},
    {"cluster_signs_ignored", "test_cluster", "Crowd.ManyNodesLoseMessagesAndNobodyIsTakenForDead", true},
    {"cluster_old_sign_counts", "test_cluster", "Crowd/OfSize.*/3", true},
    {"cluster_beats_begin_anew", "test_cluster", "Crowd.ANodeIsHeardAfterARestartWithAnEarlierClock", true},
    {"cluster_older_release_waits", "test_cluster", "Crowd.NodesOfAnOlderReleaseAreServedAndHeard", true},
    {"cluster_late_claim_counts", "test_cluster", "Leaders.*", true},
    {"meta_nodes_overwritten", "test_simulator", "Growth.each_address_gets_one_number*", true},
    {"node_numbers_come_twice", "test_simulator", "Growth.each_address_gets_one_number*", true},
    {"node_level_before_all", "test_simulator", "*LevelsFrom.it_waits_for_the_last_server*", true},
    {"node_hides_log_damage", "test_simulator", "OnlyNode.*", true},
    {"node_ignores_maintenance", "test_simulator", "Growth.a_node_in_maintenance_counts_as_stopped", true},
    {"meta_unknown_command_skipped", "test_meta", "Unknown.a_replica_stops_before_what_it_does_not_know",
     true},
    {"meta_unknown_command_proposed", "test_meta", "Unknown.a_leader_refuses_what_it_does_not_know", true},
    {"data_maintenance_ignored", "test_simulator", "Growth.a_node_in_maintenance_is_waited_for", true},
    {"client_write_in_parts", "test_client", "SharedWritingTest.a_long_write*", true},
    {"node_founder_begins_at_once", "test_simulator", "LoneFounder.with_a_new_disk*", true},
    {"net_birth_ignored", "test_simulator", "LostFounders.that_began_anew*", true},
    {"net_birth_after_hello_ignored", "test_net", "Births.*", true},
    {"node_moves_ignore_lagging", "test_simulator", "*TwoLost.working_replicas_stay*", true},
    {"node_lost_member_stays", "test_simulator", "*TwoLost.both_can*", true},
    {"node_admits_older_clients_over_data", "test_simulator", "MinClient.stays*", true},
    {"data_scrub_takes_loss_for_repair", "test_data", "*.DamageIsNotRepairedByTheFailureOfItsDisk", true},
    {"raft_host_begins_without_all", "test_simulator", "LostFounders.that_know_of_the_others*", true},
    {"node_shards_stay", "test_simulator", "Growth.a_new_server_takes_its_part*", true},
    {"cluster_clock_of_one", "test_simulator", "Clocks.*", true},
    {"node_disk_is_its_own", "test_simulator", "Disks.*", true},
    {"cluster_racks_ignored", "test_simulator", "Growth.the_loss_of_a_rack*", true},
    {"data_balance_crowds_racks", "test_simulator", "Growth.balancing_keeps_racks_apart*", true},
    {"data_balance_doubles_up", "test_data", "Balancer.*", true},
    {"store_partner_not_checked", "test_store", "DevicesTest.*", true},
    {"store_filter_hides_row", "test_store", "KvCachesAtRandom.*", true},
    {"meta_partition_", "test_simulator", "PartitionedNode.*", true},
    {"node_answers_without_partitions", "test_simulator", "PartitionedNode.*", true},
    {"node_hides_blocked_reactor", "test_simulator", "PartitionedCluster.*", true},
    {"store_gap_of_old_view", "test_store", "KvCachesAtRandom.*", true},
    {"meta_clock_step_purges_open_file", "test_meta", "Service.an_open_orphan*", true},
    {"store_index_", "test_store", "*StripIndex*", true},
    {"store_arena_", "test_store", "*Arena*", true},
    {"store_shard_name_not_synced", "test_store", "*ShardStoreSim*", true},
    {"store_shard_skips_flush", "test_store", "*ShardStoreSim*", true},
    {"store_device_", "test_store", "*Device*", true},
    {"store_drive_publishes_late", "test_store", "SimulatedStripReader.AViewCounts*", true},
    {"store_nvme_", "test_store", "Nvme.*", true},
    {"store_zone_", "test_store", "Zones.*", true},
    {"store_misses_lost_directory", "test_simulator", "*DataDisks.a_lost_directory*", true},
    {"store_trusts_unsynced_superblock", "test_store", "DataDisks.ASuperblockThatWasOpened*", true},
    {"store_trusts_unsynced_shard", "test_store", "*ShardStoreSim*", true},
    {"store_reader_trusts_freed_units", "test_store", "SimulatedStripReader.ASlowRead*", true},
    {"store_replay_reads_cache", "test_store", "LogCrash.WhatIsReplayedAfterAFailedFlushIsDurable", true},
    {"store_replay_trusts_names", "test_store", "LogCrash.ASpare*", true},
    {"store_formats_unmounted_disk", "test_store", "*ADiskThatIsNotMountedIsLeftAloneUntilItIsReplaced*",
     true},
    {"store_sums_miss_removal", "test_store", "StripSums.*", true},
    {"data_differences_not_swept", "test_simulator", "Inventory.*", true},
    {"data_failed_disk_counts", "test_data", "ShardDisks.OneThatFailsIsTakenOutAlone", true},
    {"codec_nonce_without_content", "test_codec", "ChunkFrame.FormsOfOneLengthHaveTheirOwnNonces", true},
    {"codec_piece_unchecked", "test_codec", "ChunkPieces.EveryDamagedByteIsFound", true},
    {"codec_proof_believed", "test_codec", "ChunkProof.AWriterCannotProveOtherContent", true},
    {"data_proofs_hold_segment", "test_data", "Compaction.WhatDiesWholeIsGoneWithinSeconds", true},
    {"node_key_used_before_saved", "test_node", "NodeKeys.Survive*", true},
    {"data_compaction_drops_proofs", "test_data", "PieceRead.ProofsMoveWithTheirChunks", true},
    {"data_repair_waits_for_references", "test_data", "Degraded.WhatWasJustWritten*", true},
    {"data_restarted_journal_trusted", "test_data", "Degraded.WhatIsOnlyInJournals*", true},
    {"data_metadata_counts_as_back", "test_data", "Degraded.ANodeIsNotBackBefore*", true},
    {"data_repair_trusts_late_seal", "test_data", "Degraded.ShardsThatEnterTheTable*", true},
    {"client_quotas_before_own_changes", "test_client", "*QuotaTest.a_report_counts_what*", true},
    {"data_rebuilt_shard_is_another", "test_data", "Background.OnlyTheShardsThatAreMissingAreMadeAnew", true},
    {"data_replaced_shard_has_old_name", "test_data", "Background.OnlyTheShardsThatAreMissingAreMadeAnew",
     true},
    {"data_compaction_forgets_redundancy", "test_data", "Redundancy.CompactionKeepsIt", true},
    {"data_base_left_weaker", "test_data", "Redundancy.WhatAChunkBuildsOnLiesAsWellAsTheChunk", true},
    {"data_move_forgets_redundancy", "test_data", "Redundancy.ItMovesWithTheChunk", true},
    {"data_weaker_duplicate", "test_data", "Redundancy.AVolumeThatAsksForMoreGetsItForWhatIsThere", true},
    {"meta_late_close_ends_hold", "test_meta", "Service.a_close_withdraws_only_earlier_reports", true},
    {"meta_purge_ignores_new_suspension", "test_simulator", "OpenOrphan.*", true},
    {"meta_repack_overwrites", "test_meta", "RepackRegionsTest.*", true},
    {"meta_busy_region_stays_inline", "test_simulator", "InlineData.*busy*", true},
    {"meta_consolidation_forgets_new_writes", "test_meta", "InlineRegions.*", true},
    {"meta_consolidation_overwrites", "test_meta", "InlineRegions.*", true},
    {"meta_full_device_grants_write_leases", "test_simulator", "FullDevice.*", true},
    {"meta_full_device_refuses_buffered", "test_simulator", "FullDevice.*", true},
    {"meta_full_device_refuses_unlink", "test_simulator", "FullDevice.*", true},
    {"meta_growth_not_slowed", "test_simulator", "FullDevice.*", true},
    {"meta_upgrade_forgets_inline_data", "test_meta", "InlineRegions.*", true},
    {"raft_asks_only_old_members", "test_raft", "Host.ARemovedReplicaFindsALeaderThatItDoesNotKnow", true},
    {"data_consolidates_as_nobody", "test_data", "Background.InlineContentLiesAsItsVolumeAsks", true},
    {"data_two_journals_for_all", "test_data", "Redundancy.LittleWritesSurviveItFromTheMomentTheyAreAnswered",
     true},
    {"data_scrub_keeps_leftovers", "test_data", "Scrub.mutants_are_noticed"},
    {"meta_lookup_without_directory", "test_client", "ClosedFilesTest.others_get_the_whole_file", true},
    {"meta_split_without_lock", "test_meta", "Split.no_name_is_created*", true},
    {"meta_rewrite_ignores_version", "test_meta", "RewriteContentsTest.*", true},
    {"data_scrub_skips_journals", "test_data", "Scrub.mutants_are_noticed"},
    {"data_base_becomes_delta", "test_data", "Reduction.mutants_are_noticed"},
    {"data_disk_cache_", "test_data", "DiskCache.mutants_are_noticed"},
    {"data_fsck_knows_no_fragments", "test_data", "Fsck.FindsWhatIsPlantedInASplitDirectory", true},
    {"data_copies_other_object", "test_data", "Tier.BytesOfAnotherObject*", true},
    {"data_store_believed", "test_data", "Tier.ADamagedSegmentIsNotCached", true},
    {"data_delta_of_delta", "test_data", "Reduction.mutants_are_noticed"},
    {"data_refused_retry_deletes_strips", "test_data", "*ARefusedRetry*", true},
    {"data_safe_point_outlives_restore", "test_data", "Background.*ARestoreFree*", true},
    {"data_segment_safe_after_one_message", "test_data",
     "Background.ASegmentStaysWhileTheIndexMayStillPointToIt", true},
    {"meta_run_fills_gaps", "test_meta", "*Content*", true},
    {"meta_steps_", "test_meta", "Steps.*", true},
    {"meta_directory_id_given_twice", "test_meta",
     "Namespace.a_directory_takes_no_id_of_one_that_was_moved_away", true},
    {"meta_permission_", "test_meta", "Permission.mutants_are_noticed"},
    {"meta_domain_shared", "test_meta", "Volumes.one_that_shares_chunks_with_none_has_a_key_of_its_own",
     true},
    {"meta_fragment_keeps_old_rights", "test_meta", "Split.rights_that_stay_old_are_noticed"},
    {"meta_appends_where_told", "test_meta", "Permission.mutants_are_noticed"},
    {"client_own_write_keeps_old_extents", "test_client", "ExtentCache.OwnCommits*", true},
    {"client_listing_shows_old_inodes", "test_client", "HeldInodesTest.questions_about_other_directories*",
     true},
    {"client_emptied_file_without_xattrs", "test_client", "OlderFilesTest.*", true},
    {"meta_held_at_first_level", "test_client", "SameAnswers.*", true},
    {"meta_held_without_lists", "test_client", "SameAnswers.*", true},
    {"client_overlooks_holes", "test_client", "SameAnswers.*", true},
    {"client_overwrites_unknown_extents", "test_client", "SameAnswers.*", true},
    {"client_copy_keeps_old_pins", "test_client", "LateCopyTest.*", true},
    {"client_steps_overtake_copy", "test_client", "StepQueueTest.nothing*", true},
    {"client_append_repeated_as_step", "test_client", "OlderFilesTest.get_an_append*", true},
    {"client_old_owner_keeps_rights", "test_client", "ClosedFilesTest.the_old_owner*", true},
    {"client_follows_idle_rename", "test_client", "ChangedByServersTest.two_names*", true},
    {"client_attributes_overtake_steps", "test_client", "ClosedFilesTest.a_later_change*", true},
    {"nfs_clone_not_durable", "test_access_nfs", "Nfs4Test.a_clone_is_durable*", true},
    {"client_misses_own_xattr", "test_client", "FilesAheadTest.*", true},
    {"meta_files_of_any_volume", "test_meta", "Volumes.*", true},
    {"client_caches_wrong_chunk", "test_client", "ClosedFilesTest.*cache*", true},
    {"client_joined_part_outlives_pins", "test_client", "LatePartTest.*", true},
    {"meta_create_overtakes_batch", "test_client", "SharedDirectoryTest.*", true},
    {"client_steps_overtake_content", "test_client", "ClosedFilesTest.*", true},
    {"client_stream_overtakes_itself", "test_client", "FileSystemTest.AStreamIsWrittenBackWhileItGoesOn",
     true},
    {"client_times_overtake_bytes", "test_client", "TimesTest.times_that_are_set_last_*", true},
    {"client_takes_unknown_for_absent", "test_client",
     "LeasesTest.who_fills_a_new_directory_asks_for_no_name", true},
    {"write_keeps_capability", "test_client", "CapabilityTest.*", true},
    {"meta_cut_sees_last_extent", "test_meta", "MissingRows.a_short_write_*", true},
    {"recall_leaves_many_names", "test_client", "GivenNamesTest.thousands_*", true},
    {"client_believes_old_page", "test_client", "NamesAheadTest.a_page_that_*", true},
    {"client_open_listing_revives_name", "test_client", "ListingCacheTest.an_open_listing_*", true},
    {"client_local_lookup_brings_holes", "test_client", "ColdReadsTest.a_lookup_in_a_delegated_*", true},
    {"meta_lookup_content_for_anybody", "test_client", "ColdReadsTest.the_shard_sends_*", true},
    {"client_believes_old_guess", "test_client", "DirectoriesAheadTest.a_guess_that_*", true},
    {"client_gives_old_name", "test_client", "GivenNamesTest.one_that_has_gone_*", true},
    {"client_answers_for_closed_file", "test_client", "ClosedFilesTest.a_change_that_waits_*", true},
    {"client_lists_for_anybody", "test_client", "ListingCacheTest.each_user_*", true},
    {"client_access_time_goes_back", "test_client", "TimesTest.an_access_time_*", true},
    {"client_exchange_leaves_old_inode", "test_client", "HeldInodesTest.an_exchange_in_*", true},
    {"client_believes_old_listing", "test_client", "NamesAheadTest.a_listing_that_*", true},
    {"overdue_leases_prolonged", "test_client",
     "LeasesTest.who_owes_a_lease_when_it_is_fenced_trusts_no_other_either", true},
    {"reclaims_for_ever", "test_client", "LeasesTest.leaders_that_follow_each_other_closely_lose_no_client",
     true},
    {"old_waits_count", "test_meta", "LockWaits.*", true},
    {"standstill_counts", "test_client", "LeasesTest.a_leader_that_stood_still_blames_no_client", true},
    {"client_lock_overtakes_close", "test_client",
     "LeasesTest.a_lock_is_free_when_its_holder_has_called_close", true},
    {"client_misses_released_lock", "test_client", "LockQueueTest.a_turn_may_overtake_the_refusal", true},
    {"client_believes_guessed_path", "test_client", "ResolveTest.*", true},
    {"fenced_waits_for_leases", "test_client",
     "LeasesTest.a_late_request_of_an_old_session_waits_for_no_lease", true},
    {"fenced_session_reads", "test_client", "FencedUnawareTest.*", true},
    {"fenced_transaction_skips_recalls", "test_client",
     "LeasesTest.a_transaction_for_a_fenced_session_changes_nothing_that_others_hold", true},
    {"lost_attributes_committed", "test_client",
     "LeasesTest.a_change_of_attributes_that_was_lost_is_not_called_committed", true},
    {"fragment_kept_by_kernel", "test_client",
     "SplitTest.a_kernel_keeps_attributes_as_long_as_all_leases_that_they_are_made_of", true},
    {"crossed_grant_ends_lease", "test_client",
     "LeasesTest.a_grant_that_crosses_a_recall_does_not_end_what_is_being_flushed", true},
    {"node_leaves_with_data", "test_simulator", "Growth.a_node_that_leaves_takes_nothing_along", true},
    {"meta_allowance_stays", "test_meta", "Allowances.its_mutant_is_noticed"},
    {"client_makes_beyond_quota", "test_client",
     "Names/QuotaTest.all_of_a_limit_can_be_used_and_no_more/fast", true},
    {"meta_quota_misses_the_moved", "test_meta", "QuotaTrees.its_mutant_is_noticed"},
    {"meta_quota_believes_old_plans", "test_meta",
     "QuotaDirectories.an_old_plan_that_is_believed_is_noticed"},
    {"released_lease_comes_back", "test_client",
     "LeasesTest.an_answer_on_its_way_brings_no_lease_back_that_was_released", true},
    {"meta_quota_outlives_directory", "test_meta", "RemovedQuotas.*", true},
    {"meta_quota_default_ignores_use", "test_meta", "DefaultQuotas.*", true},
    {"meta_quota_import_unmetered", "test_meta", "DefaultQuotas.*", true},
    {"meta_quota_reuses_excess", "test_meta", "QuotaLimits.what_is_freed_above_a_new_limit_is_not_used_again",
     true},
    {"meta_quota_set_before_usage", "test_meta", "QuotaLimits.are_exact_as_soon_as_they_are_set", true},
    {"meta_quota_sweep_keeps_grants", "test_meta", "DefaultQuotas.*", true},
    {"meta_quota_moves_freely", "test_meta", "QuotaDirectories.its_mutant_is_noticed"},
    {"client_shows_ended_session", "test_client",
     "LeasesTest.a_late_request_of_an_old_session_waits_for_no_lease", true},
    {"meta_stranger_keeps_set_gid", "test_meta", "Namespace.a_stranger_to_the_group_clears_its_bit", true},
    {"older_answer_overtakes", "test_client", "LeasesTest.the_reply_to_an_older_request_*", true},
    {"older_grant_lowers_lease", "test_client", "LeasesTest.an_older_reply_does_not_weaken_*", true},
    {"append_leaves_old_pages", "test_access_fuse", "SharedFileTest.*", true},
    {"client_append_sent_as_another", "test_client", "FileSystemTest.AnAppendWhoseAnswersAreLostIsThereOnce",
     true},
    {"client_stamps_by_own_clock", "test_client",
     "TimesTest.a_client_with_a_wrong_clock_gives_files_the_servers_time", true},
    {"meta_write_changes_when_applied", "test_client",
     "TimesTest.a_time_that_was_shown_stays_when_the_file_is_committed", true},
    {"client_step_before_upgrade", "test_client", "ClosedFilesInAnUpgrade.*", true},
    {"meta_purge_overtakes_steps", "test_client", "UnnamedFilesTest.are_not_purged*", true},
    {"client_steps_overtake_spanning", "test_client", "StepQueueTest.*", true},
    {"meta_span_", "test_simulator", "SpanningSteps.*", true},
    {"meta_renamed_directory_not_counted", "test_meta", "QuotaTrees.count_the_content*", true},
    {"client_fragment_keeps_old_rights", "test_client", "HeldRangesTest.*rights*", true},
    {"client_holds_beyond_range", "test_client", "HeldRangesTest.*old_map*", true},
    {"client_ranges_push_each_other_out", "test_client", "HeldRangesTest.*too_large*", true},
    {"meta_promise", "test_simulator", "StepsOfSeveralShards.*", true},
    {"meta_made_elsewhere_without_lease", "test_simulator", "StepsOfSeveralShards.*", true},
    {"meta_fenced_steps_span", "test_simulator", "SpanningSteps.*", true},
    {"meta_step_moves_into_itself", "test_simulator", "DirectoryMoves.*", true},
    {"meta_moved_directory_not_locked", "test_simulator", "DirectoryMoves.*", true},
    {"client_moves_beside_servers", "test_simulator", "DirectoryMoves.*", true},
    {"client_gives_path_back_early", "test_simulator", "DirectoryMoves.*", true},
    {"read_beyond_new_size", "test_client", "OvertakenReadTest.*", true},
    {"read_outlives_its_session", "test_client", "OvertakenReadTest.*", true},
    {"read_ends_at_old_size", "test_client", "LeasesTest.a_read_does_not_end_before_*", true},
    {"client_relies_on_size_reply", "test_access_fuse", "SharedFileTest.*", true},
    {"client_trusts_zeroed_gap", "test_access_fuse", "Kernels/Interleavings.AnAppendAtAnOldEnd*", true},
    {"raise_outlasts_truncation", "test_access_fuse", "SharedFileTest.*", true},
    {"reply_overtakes_append", "test_access_fuse", "SharedFileTest.*", true},
    {"reply_shows_unreached_size", "test_access_fuse", "SharedFileTest.*", true},
    {"client_trusts_append_offset", "test_access_fuse", "SharedFileTest.*", true},
    {"client_trusts_unleased_pages", "test_access_fuse", "Kernels/Interleavings.AWriteBehindTheKernelsSize*",
     true},
    {"client_voids_new_permissions", "test_access_fuse", "SharedFileTest.*", true},
    {"client_fragments_contended_pages", "test_client", "CacheAccessTest.*", true},
    {"meta_tasks_outlive_restore", "test_meta", "Restore.*", true},
    {"mapping_writes_whole_pages", "test_access_fuse", "Kernels/Interleavings.TwoMappingsShareAPage*", true},
    {"recall_forgets_page_origins", "test_access_fuse", "Kernels/Interleavings.TwoMappingsShareAPage*", true},
    {"write_forgets_page_origins", "test_access_fuse", "Kernels/Interleavings.AMappingUndoesNoLocalWrite*",
     true},
    {"fuse_any_signal_ends_a_call", "test_access_fuse", "FuseSessionTest.ASignalEndsNoCall", true},
    {"fuse_notice_before_answer", "test_access_fuse",
     "FuseSessionTest.ANoticeAboutAnInodeThatTheKernelDoesNotKnowYetComesAgain", true},
    {"fuse_directory_reaches_successor", "test_access_fuse", "ReplacedDirectoryTest.*", true},
    {"fuse_directory_in_two_places", "test_access_fuse",
     "FuseSessionTest.ADirectoryThatAnotherHasMovedIsDroppedWhereItWas", true},
    {"fuse_notice_overtakes_lane", "test_access_fuse", "Spread.ARecall*", true},
    {"fuse_copy_mixes_versions", "test_access_fuse", "PassthroughTest.*", true},
    {"fuse_reader_overtakes_retry", "test_access_fuse", "PassthroughTest.*", true},
    {"fuse_trusts_cached_file", "test_access_fuse", "PassthroughTest.*", true},
    {"fuse_both_renames_win", "test_access_fuse", "RemoteChangeTest.ARenameThatLost*", true},
    {"fuse_renamed_name_stays_cached", "test_access_fuse", "RenamedDentryTest.*", true},
    {"failover_", "test_access_fuse", "*FailoverRun*", true},
    {"fuse_recall_waits_for_locked_directory", "test_access_fuse", "LockedDirectoryTest.*", true},
    {"fuse_walk_counts_without_lookup", "test_access_fuse", "LockedDirectoryTest.*", true},
    {"fuse_absent_name_counts_as_gone", "test_access_fuse", "LockedDirectoryTest.*", true},
    {"fuse_sticky_retry_as_root", "test_access_fuse", "StickyRetryTest.*", true},
    {"fuse_trusts_stale_owner", "test_access_fuse", "RemoteChangeTest.OnlyACheckAgainst*", true},
    {"client_keeps_missed_pages", "test_access_fuse", "SharedFileTest.*", true},
    {"client_keeps_stale_pages", "test_access_fuse", "SharedFileTest.*", true},
    {"fuse_second_try_at_once", "test_access_fuse", "MovedDirectoryTest.TheSecondTryWaitsForTheWalk", true},
    {"fuse_direct_append_in_any_order", "test_access_fuse", "FuseSessionTest.ADirectAppendIsStoredInOrder",
     true},
    {"client_promise_", "test_access_nfs", "DelegationTest.*", true},
    {"client_proxy_", "test_simulator", "Seeds/Proxies.*", true},
    {"nfs_further_", "test_access_nfs", "Nfs4FurtherReactor.*", true},
    {"nfs_acl_", "test_access_nfs", "Acl*", true},
    {"nfs_delegation_", "test_access_nfs", "DelegationTest.*", true},
    {"nfs_address_", "test_access_nfs", "AddressUses.*", true},
    {"nfs_secured_", "test_access_nfs", "Gss.*", true},
    {"address_kept_without_cluster", "test_app", "Floating.an_old_holder_lets_go_before_*", true},
    {"address_old_connections_stay", "test_app", "Floating.an_old_connection_*", true},
    {"meta_address_clients_forgotten", "test_app", "Floating.who_has_connected_*", true},
    {"meta_address_given_at_once", "test_meta", "WhoHasAddresses.a_new_leader_gives_nothing_away_*", true},
    {"nfs_restart_", "", ""},  // found by seeds
    {"nfs_", "test_access_nfs", "Nfs4Test.*", true},
    {"share_", "test_access_nfs", "TwoGateways.*", true},
    {"pnfs_", "test_access_nfs", "PnfsTest.*", true},
    {"nlm_", "test_access_nfs", "NlmTest.*", true},
    {"client_trusts_beyond_its_end", "test_client",
     "LeasesTest.who_asks_to_be_missed_sooner_trusts_its_leases_for_less_time", true},
    {"lease_outlives_its_time", "test_client", "LeasesTest.who_asks_to_be_missed_sooner*", true},
    {"recall_not_awaited", "test_client", "LeasesTest.attributes_and_names_are_seen_at_once", true},
    {"meta_left_locks_go", "test_meta", "LeftLocks.*", true},
    {"meta_reclaim_takes_any", "test_meta", "LeftLocks.*", true},
    {"lock_queue_has_no_order", "test_simulator", "LockCrowds.*", true},
    {"lock_queue_keeps_absent_waiter", "test_simulator", "LockCrowds.*", true},
    {"lock_queue_", "test_client", "LockQueueTest.*", true},
    {"lock_ignores_queued_close", "test_client", "LockQueueTest.*", true},
    {"lock_places_end_with_leader", "test_client", "LockQueueTest.*", true},
    {"lock_refused_without_asking", "test_client", "LockQueueTest.*", true},
    {"lock_steps_hide_first_grant", "test_simulator", "Replay.a_brief_lock*", true},
    {"lock_steps_withdrawn_while_held", "test_simulator", "LockCrowds.pass*", true},
    {"lock_slice_hides_locks", "test_simulator", "LockCrowds.pass*", true},
    {"lock_slice_", "test_client", "LocalLocksTest.*", true},
    {"lock_crossed_by_unlock_stays", "test_client", "LocalLocksTest.*", true},
    {"meta_follower_blocks_reactor", "test_simulator", "ColdTasks.AFollower*", true},
    {"followers_", "test_client", "FollowersTest.*", true},
    {"lock_local_waiters_", "test_client", "LocalLocksTest.*", true},
    {"lock_turn_wakes_all", "test_client", "LockQueueTest.*", true},
    {"fuse_overlooks_held_back_close", "test_access_fuse", "MountLocksTest.*", true},
    {"lock_granted_to_two", "test_meta", "FileLocks.ranges_split_join_and_exclude_as_bytes_do", true},
    {"client_believes_old_set_id", "test_client",
     "LeasesTest.a_set_id_bit_of_another_is_not_overlooked_by_who_writes", true},
    {"client_hole_swallows_writes", "test_client",
     "FileSystemTest.WhatIsWrittenWhileAHoleIsMadeGivesTheFileItsSize", true},
    {"write_outlives_its_lease", "test_client",
     "Names/QuotaTest.a_write_that_outlives_its_session_asks_for_the_lease_anew/sync", true},
    {"client_reserve_outlives_limits", "test_client",
     "Names/QuotaTest.a_limit_that_comes_later_binds_what_was_set_aside_of_another/sync", true},
    {"client_buffers_beyond_quota", "test_client",
     "Names/QuotaTest.a_write_is_refused_before_it_is_taken_and_what_was_taken_stays/sync", true},
    {"open_file_not_told", "test_client", "LeasesTest.what_is_open_and_not_told_is_noticed"},
    {"fence_not_checked", "test_meta", "Sessions.a_fenced_one_changes_nothing_and_its_locks_go", true},
    {"client_keeps_attributes_without_lease", "test_client",
     "LeasesTest.changes_of_attributes_that_wait_for_a_commit_are_seen_at_once", true},
    {"meta_query_without_barrier", "test_meta", "Service.a_leader_that_no_quorum_confirms_answers_no_query",
     true},
    {"raft_host_query_without_barrier", "test_raft", "Host.APausedLeaderReadsNothingOld", true},
    {"raft_host_hard_state_not_written", "test_raft", "Host.AVoteOutlivesACrash", true},
    {"raft_host_answers_lost_proposal", "test_raft", "Host.KeepsEveryAcknowledgedWrite", true},
    {"raft_host_asks_first_members", "test_raft", "Host.AnEmptyNodeAsksThePresentMembers", true},
    {"raft_host_needs_no_witness", "test_raft", "Host.AFounderWithoutItsLog*", true},
    {"raft_host_changes_without_quorum", "test_raft", "Host.NoChangeBegins*", true},
    {"raft_host_rejoin_asks_once", "test_raft", "Host.AnEmptyNodeLearnsOfACommit*", true},
    {"raft_host_read_leaves_silent", "test_raft", "Host.AReadWakesAGroupOfOne", true},
    {"raft_host_left_state_stays", "test_raft", "Host.WhoLeavesAGroupForgetsItsState", true},
    {"raft_host_snapshot_half", "test_raft", "Host.SnapshotsSurviveInterruptionsAndDamage", true},
    {"raft_host_ignores_stall", "test_raft", "Host.AStalledStore*", true},
    {"raft_host_installs_while_preparing", "test_raft", "Host.ASnapshotWaitsForABatch*", true},
    {"raft_host_watchdog_is_silent", "test_raft", "Watchdog.ABlockedNode*", true},
    {"raft_host_waits_for_hung_leader", "test_raft", "Watchdog.AHungLeader*", true},
    {"raft_host_hides_blocked_partition", "test_raft", "Partitions.AStuckOneLoses*", true},
    {"raft_host_leads_without_log", "test_raft", "Partitions.AStuckLog*", true},
    {"raft_host_quiesces_unwatched", "test_raft", "Partitions.ACrashIsNoticed*", true},
    {"raft_host_", "", ""},  // found by seeds
    {"meta_trash_forgets_parent_birth", "test_simulator", "TrashPaths.*", true},
    {"replay_returns_old_leases", "test_client", "ReplayOfLockTest.*", true},
    {"client_forgets_trashed_bytes", "test_client", "TrashTest.WhatWasWrittenAndNotYetSentComesBackToo",
     true},
    {"raft_leaver_does_not_stand", "test_raft", "Core.WhoLeavesStandsUntilThatIsCommitted", true},
    {"raft_joint_counts_old_only", "test_raft", "Configuration.JointConsensusNeedsBothMajorities", true},
    {"raft_joint_not_committed", "test_raft", "Core.TheNewConfigurationFollowsWhenTheJointOneIsCommitted",
     true},
    {"raft_members_of_long_ago", "test_raft", "Core.WhoDoesNotKnowTheMembersDoesNotStand", true},
    {"raft_only_voter_leads_at_once", "test_raft", "Core.TheOnlyVoterLeadsWhenItsTermIsDurable", true},
    {"raft_commits_older_terms", "test_raft", "Core.EntriesOfEarlierTermsCommitOnlyBeneathOneOfOurs", true},
    {"raft_change_survives_truncation", "test_raft", "Core.AConfigurationEndsWithItsEntry", true},
    {"raft_counts_votes_of_earlier_start", "test_raft", "Core.AVoteCountsOnlyForTheStart*", true},
    {"raft_waits_for_any_amnesiac", "test_simulator", "ReplacedDisks.*", true},
    {"raft_late_dismissal_counts", "test_raft", "Core.ALateDismissalTakesNothingBack", true},
    {"raft_rolled_back_unnoticed", "test_raft", "Core.ARolledBackReplicaDoesNotVoteBeforeItAskedTheOthers",
     true},
    {"raft_vote_not_persisted", "test_raft", "Core.AVoteIsDurableBeforeItsReply*", true},
    {"raft_", "test_raft", "All/CoreSimulationKills.TheMutant/"},  // followed by the mutant's name
};
// Mutants that only the damage drill can find.
constexpr std::string_view kByDamage[] = {"data_scrub_repairs_nothing", "data_scrub_skips_logs",
                                          "raft_scrub_", "store_scrub_"};
bool is_by_damage(std::string_view name) {
  return std::ranges::any_of(kByDamage, [&](std::string_view prefix) { return name.starts_with(prefix); });
}

// The longest prefix decides, so that no row can hide another.
const UnitTest* unit_test_of(std::string_view name) {
  const UnitTest* best = nullptr;
  for (const UnitTest& test : kUnitTests)
    if (name.starts_with(test.prefix) && (best == nullptr || test.prefix.size() > best->prefix.size()))
      best = &test;
  return best == nullptr || best->program.empty() ? nullptr : best;
}

struct Killed {
  bool killed = false;
  u64 seed = 0, seeds = 0;
  double seconds = 0;  // of processor time
  bool dense = false;
  std::string how;
  std::string by() const {
    if (seeds == 0) return how;
    return fmt::format("{} seeds, seed {}{}: {}", seeds, seed, dense ? " --dense" : "", how.substr(0, 140));
  }
};

// If a seed fails without the mutant too, it proves nothing.
bool passes_without(WorkItem item, const WorkLimits& limits) {
  item.mutant.clear();
  return run_one(item, limits).report.violations.empty();
}

// Alternates dense and mixed seeds: some mutants need many operations, others need time to pass.
Killed hunt(const std::string& name, const KillOptions& options) {
  Killed out;
  u64 given = 0;
  WorkLimits limits;
  limits.jobs = jobs_or_cores(options.jobs);
  limits.quiet = true;
  limits.seconds_each = 60;
  run_all(
      limits,
      [&]() -> std::optional<WorkItem> {
        if (out.seconds > options.minutes * 60) return std::nullopt;
        const u64 seed = options.from + given / 2;
        WorkItem item;
        item.plan = given++ % 2 == 0 ? simulator::draw_dense_plan(seed) : simulator::draw_plan(seed);
        item.mutant = name;
        return item;
      },
      [&](const WorkItem& item, const WorkResult& result) {
        ++out.seeds;
        out.seconds += result.seconds;
        if (result.report.violations.empty() || !passes_without(item, limits)) return true;
        out.killed = true;
        out.seed = item.plan.seed;
        out.dense = item.plan.dense;
        out.how = result.report.violations.front();
        return false;
      });
  return out;
}

// Returns a violation that occurs with the mutant and not without it.
std::string damage_violation(const std::string& mutant, u64 seed) {
  const auto drill = [&] { return simulator::damage_drill(seed, DamageOptions().each, {}).violations; };
  Mutant::select(mutant);
  const std::vector<std::string> with = drill();
  Mutant::select("");
  return with.empty() || !drill().empty() ? "" : with.front();
}
Killed hunt_by_damage(const std::string& name, const KillOptions& options) {
  Killed out;
  u64 next = options.from;
  ChildLimits limits;
  limits.jobs = jobs_or_cores(options.jobs);
  limits.quiet = true;
  run_children(
      limits,
      [&]() -> std::optional<ChildJob> {
        if (out.seconds > options.minutes * 60) return std::nullopt;
        const u64 seed = next++;
        return ChildJob{seed, [&name, seed] { return damage_violation(name, seed); }};
      },
      [&](u64 seed, const ChildResult& child) {
        ++out.seeds;
        out.seconds += child.seconds;
        out.killed = !child.answer.empty();
        out.seed = seed;
        out.how = child.answer;
        return !out.killed;
      });
  return out;
}

void kill_each(const std::vector<std::string>& names, const KillOptions& options,
               const std::function<void(const std::string&, const Killed&)>& done) {
  std::vector<MutantTest> tests;
  std::vector<std::string> hunted;
  for (const std::string& name : names) {
    if (const UnitTest* test = is_by_damage(name) ? nullptr : unit_test_of(name))
      tests.push_back({name, std::string(test->program),
                       std::string(test->filter) + (test->filter.ends_with('/') ? name : ""),
                       test->fails_with_it});
    else
      hunted.push_back(name);
  }
  run_mutant_tests(tests, jobs_or_cores(options.jobs),
                   [&](const std::string& name, const MutantVerdict& verdict) {
                     done(name, {.killed = verdict.killed, .seconds = verdict.seconds, .how = verdict.how});
                   });
  for (const std::string& name : hunted)
    done(name, is_by_damage(name) ? hunt_by_damage(name, options) : hunt(name, options));
}

}  // namespace

int list_mutants() {
  constexpr std::pair<std::string_view, std::string_view> kDescriptions[] = {
#include "simtool/mutant_table.inc"
  };
  for (const auto& [name, what] : kDescriptions) fmt::print("{:40} {}\n", name, what);
  return 0;
}

int kill_mutants(const KillOptions& options) {
  std::vector<std::string> names = options.names;
  if (options.all)
    for (const Mutant* mutant : Mutant::all()) names.emplace_back(mutant->name());
  if (names.empty()) {
    fmt::print(stderr, "name a mutant (claudefs-sim mutants list), or say --all\n");
    return 2;
  }
  for (const std::string& name : names)
    if (std::ranges::count(Mutant::all(), name, &Mutant::name) == 0) {
      fmt::print(stderr, "there is no mutant '{}'; see claudefs-sim mutants list\n", name);
      return 2;
    }
  nlohmann::json table = nlohmann::json::array();
  std::vector<double> times;
  unsigned alive = 0;
  kill_each(names, options, [&](const std::string& name, const Killed& killed) {
    alive += !killed.killed;
    times.push_back(killed.seconds);
    if (options.json)
      table.push_back({{"mutant", name},
                       {"killed", killed.killed},
                       {"core_seconds", killed.seconds},
                       {"seeds", killed.seeds},
                       {"by", killed.by()}});
    else
      fmt::print("{:40} {} {:7.1f} core-s, {}\n", name, killed.killed ? "killed" : "ALIVE ", killed.seconds,
                 killed.killed || killed.seeds == 0 ? killed.by() : fmt::format("{} seeds", killed.seeds));
    std::fflush(stdout);
  });
  if (options.json) fmt::print("{}\n", table.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
  std::sort(times.begin(), times.end());
  fmt::print(options.json ? stderr : stdout, "{} mutants, {} killed, median {:.1f} core-seconds\n",
             names.size(), names.size() - alive, times[times.size() / 2]);
  return alive == 0 ? 0 : 1;
}

int show_probes(const ProbeOptions& options) {
  Totals totals;
  u64 given = 0;
  WorkLimits limits;
  limits.jobs = jobs_or_cores(options.jobs);
  run_all(
      limits,
      [&]() -> std::optional<WorkItem> {
        if (given == options.seeds) return std::nullopt;
        WorkItem item;
        item.plan =
            given % 2 == 0 ? simulator::draw_dense_plan(1 + given / 2) : simulator::draw_plan(1 + given / 2);
        ++given;
        return item;
      },
      [&](const WorkItem&, const WorkResult& result) {
        totals.add(result);
        return true;
      });
  if (options.json) {
    nlohmann::json table = nlohmann::json::array();
    for (const Probe* probe : Probe::all())
      table.push_back({{"probe", probe->name()},
                       {"what", probe->what()},
                       {"hits", totals.probes[std::string(probe->name())]}});
    fmt::print("{}\n", table.dump(2));
  } else {
    for (const Probe* probe : Probe::all()) {
      const u64 hits = totals.probes[std::string(probe->name())];
      fmt::print("{:34} {:>9}  {}\n", probe->name(), hits == 0 ? "NEVER" : std::to_string(hits),
                 probe->what());
    }
  }
  const bool failed = totals.failed != 0;
  if (failed) fmt::print(stderr, "some seeds had violations: claudefs-sim run shows them\n");
  return failed ? 1 : 0;
}

#else

namespace {
int no_mutants() {
  fmt::print(stderr, "this build has no mutants and no probes; build the preset `sim`\n");
  return 2;
}
}  // namespace
int list_mutants() { return no_mutants(); }
int kill_mutants(const KillOptions&) { return no_mutants(); }
int show_probes(const ProbeOptions&) { return no_mutants(); }

#endif

}  // namespace claudefs::simtool
