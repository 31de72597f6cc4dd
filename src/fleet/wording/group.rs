//! Messages about feature levels, recovery after a restore, and replica group administration.

use super::macros::texts;

texts! {
    paused_in_adopt_mode =>
        "the fleet is in adopt mode because it was restored from a snapshot: nothing is \
         launched, terminated, declared lost, replaced or scaled; review the fleet, then run \
         `navarch snapshot end-adoption`";

    empty_machine_tag =>
        "the restore request's machine tag is empty; set it to the cluster id that the fleet's \
         machines are labeled with";

    adopt_mode_began =>
        "restored from a snapshot; nothing is launched or terminated until an operator ends \
         adopt mode";

    launched_by_restored_group(machine, restored) =>
        "machine {machine} was launched by a group that was restored from a snapshot at \
         {restored}";

    superseded(restored) =>
        "a group that was restored from a snapshot at {restored} manages the machines of this \
         fleet, so this group launches and terminates nothing; stop these replicas";

    mislabeled_machine(provider_ref, instance, id) =>
        "machine {provider_ref} belongs to instance {instance}, but is labeled as instance {id}";

    adopted_after_restore =>
        "the machine was adopted into the fleet because it was missing from the restored snapshot";

    adopt_mode_ended(count) => "{count} machines were adopted";

    not_superseded =>
        "this replica group keeps managing the fleet: only a group that was restored from a \
         snapshot more recently can take over";

    level_is_not_next(current, next, level) =>
        "the group is at feature level {current}; it can be raised only to level {next}, not to \
         {level}";

    level_raised => "all replicas support this feature level";

    unspecified_action => "the request to log an administrative action does not name the action";

    observed_event_not_found(index, newest) =>
        "event {index} does not exist; the newest event is {newest}";
}
