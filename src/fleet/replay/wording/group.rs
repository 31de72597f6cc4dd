//! Released texts about feature levels, adopt mode and administration. Never edit them.

use crate::wording::macros::texts;

texts! {
    paused_in_adopt_mode =>
        "the fleet is in adopt mode since it was restored from a snapshot: nothing is bought, \
         given back, declared lost, replaced or scaled; look, then `navarch snapshot \
         end-adoption`";

    empty_machine_tag => "machine tag is empty; give the id that the machines bear";

    adopt_mode_began =>
        "restored from a snapshot; nothing is bought or given back until an operator ends it";

    launched_by_restored_group(machine, restored) =>
        "machine {} was bought by a group that was restored from a snapshot at {}",
        machine, restored;

    superseded(restored) =>
        "a group that was restored from a snapshot at {} manages the machines of this fleet: \
         nothing is bought or given back here; stop these replicas", restored;

    mislabeled_machine(provider_ref, instance, id) =>
        "machine {provider_ref} is that of instance {}, and its label says {id}", instance;

    adopted_after_restore => "adopted: the snapshot did not know it";

    adopt_mode_ended(count) => "{} machines became records", count;

    not_superseded => "no group was restored later than this one";

    level_is_not_next(current, next, level) =>
        "the group is at level {}, and goes to level {next} next, not to {level}", current;

    level_raised => "every replica runs a build that knows it";

    unspecified_action => "the action is unknown; say what was done";

    observed_event_not_found(index, newest) =>
        "event {} was not there to be observed; the newest is {newest}", index;
}
