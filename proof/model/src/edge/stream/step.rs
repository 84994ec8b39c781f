//! What each action does: the drivers of the owner and of the gateways, and the client that judges what it gets.

use millet_core::{BootTime, Epoch, Grant};
use millet_edge::{
    hub::{Gap, Place},
    stream::{Append, Appended, Message, Owner, Replica, Tail},
};

use super::{Action, Budget, Client, DISORDER, FALSE_GAP, Gateway, SKIPPED, Start, State, session};

/// Time stands still: tails are trimmed by actions.
const NOW: BootTime = BootTime(0);

impl State {
    pub(super) fn new(gateways: usize, left: Budget) -> Self {
        let epoch = Epoch { grant: Grant { generation: 1, index: 1 }, activation: 1 };
        let mut gateways = vec![Gateway::default(); gateways];
        gateways[0].copy = Some(Replica::default());
        Self {
            epoch,
            owner: Owner::new(epoch, &mut None, NOW),
            stored: None,
            gateways,
            late: Vec::new(),
            client: Client::default(),
            left,
            published: 0,
            trimmed: 0,
            untold_losses: 0,
            broken: None,
        }
    }

    pub(super) fn step(&mut self, action: Action) {
        self.left.spend(action);
        match action {
            Action::Publish => {
                self.published += 1;
                let message = Message::new("n", &self.published.to_string()).expect("a valid event");
                self.owner.publish(message, NOW);
            }
            Action::Attach(at) => {
                self.owner.attach(session(at));
                self.gateways[at].copy.iter_mut().for_each(Replica::attached);
                self.gateways[at].has_asked = true;
            }
            Action::StrayAttach(at) => self.owner.attach(session(at)),
            Action::Arrive(at) => {
                let gateway = &mut self.gateways[at];
                gateway.answer = gateway.append.take().map(|append| gateway.take(append));
            }
            Action::Answer(at) => self.owner.appended(session(at), self.gateways[at].answer.take()),
            Action::Silence(at) => {
                self.abandon_append(at);
                self.owner.appended(session(at), None);
            }
            Action::ArriveLate(index) => {
                let (at, append) = self.late.remove(index);
                self.gateways[at].take(append);
            }
            Action::Join(start) => self.join(start),
            Action::Read => self.read(),
            Action::Disconnect => self.client.member = None,
            Action::Resume(at) => self.connect(at),
            Action::TrimOwner => self.trimmed = self.trimmed.max(trim(&mut self.owner.tail)),
            Action::TrimCopy(at) => self.trimmed = self.trimmed.max(self.gateways[at].tail().map_or(0, trim)),
            Action::Drop(at) => (self.gateways[at].copy, self.gateways[at].has_asked) = (None, false),
            Action::Crash | Action::Restart => {
                self.untold_losses += 1;
                self.activate(action == Action::Crash);
            }
            Action::Move => {
                self.stored = Some(self.owner.image());
                self.activate(true);
            }
        }
        for (to, append) in self.owner.appends() {
            let before = self.gateways[to.0 as usize].append.replace(append);
            assert!(before.is_none(), "one append to a gateway is under way at a time");
        }
    }

    fn abandon_append(&mut self, at: usize) {
        self.gateways[at].answer = None;
        self.late.extend(self.gateways[at].append.take().map(|append| (at, append)));
        self.late.sort_unstable();
    }

    fn activate(&mut self, has_new_grant: bool) {
        match has_new_grant {
            true => self.epoch.grant.index += 1,
            false => self.epoch.activation += 1,
        }
        (0..self.gateways.len()).for_each(|at| self.abandon_append(at));
        self.owner = Owner::new(self.epoch, &mut self.stored, NOW);
    }

    fn join(&mut self, start: Start) {
        let head = self.owner.tail.head();
        let (place, history) = match start {
            Start::Join => (Place::At(head), 0),
            Start::History => (Place::Before(head, 1), 1),
            Start::Newest => (Place::Newest(head), 0),
        };
        self.client.given = Some(place);
        (self.client.seen, self.client.excused) = (self.published.saturating_sub(history), self.published);
        self.untold_losses = 0;
        self.connect(0);
    }

    fn connect(&mut self, at: usize) {
        let Client { given, position, .. } = self.client;
        self.client.member = given.map(|given| (at, position.map_or(given, |shown| given.resumed(shown))));
        self.gateways[at].copy.get_or_insert_default();
    }

    fn read(&mut self) {
        let Some((at, place)) = &mut self.client.member else { return };
        let Some(tail) = self.gateways[*at].tail() else { return };
        let Some((mut position, gap)) = place.seek(tail) else { return };
        let message = tail.after(position.offset).next().map(number);
        place.advance(message.is_some().into());
        position.offset += u64::from(message.is_some());
        let is_first = self.client.position.replace(position).is_none();
        if is_first && matches!(self.client.given, Some(Place::Newest(_))) {
            self.client.excused = self.published;
        }
        if let Some(gap) = gap {
            self.hear_gap(gap);
        }
        if let Some(message) = message {
            self.hear(message);
        }
    }

    fn hear_gap(&mut self, gap: Gap) {
        match gap {
            Gap::NewStream if self.untold_losses > 0 => self.untold_losses -= 1,
            Gap::FellBehind if self.trimmed > self.client.seen => {}
            Gap::NewStream | Gap::FellBehind => self.broken = Some(FALSE_GAP),
        }
        (self.client.excused, self.client.has_gap) = (self.published, true);
    }

    fn hear(&mut self, message: u8) {
        let client = &mut self.client;
        if message <= client.seen {
            self.broken = Some(DISORDER);
        } else if message > client.seen.max(client.excused) + 1 {
            self.broken = Some(SKIPPED);
        }
        (client.seen, client.excused, client.has_message) = (message, 0, true);
    }
}

impl Gateway {
    fn take(&mut self, append: Append) -> Appended {
        self.copy.as_mut().map_or(Appended::Unwanted, |copy| copy.append(append, NOW))
    }

    fn tail(&mut self) -> Option<&mut Tail> {
        self.copy.as_mut()?.tail.as_mut()
    }
}

impl Budget {
    fn spend(&mut self, action: Action) {
        match action {
            Action::Publish => self.messages -= 1,
            Action::StrayAttach(_) => self.stray_attaches -= 1,
            Action::Silence(_) => self.silences -= 1,
            Action::Disconnect => self.hops -= 1,
            Action::TrimOwner | Action::TrimCopy(_) => self.trims -= 1,
            Action::Drop(_) => self.drops -= 1,
            Action::Crash => self.crashes -= 1,
            Action::Restart => self.restarts -= 1,
            Action::Move => self.moves -= 1,
            Action::Attach(_) | Action::Arrive(_) | Action::Answer(_) | Action::ArriveLate(_) => {}
            Action::Join(_) | Action::Read | Action::Resume(_) => {}
        }
    }
}

/// Drops the oldest message and gives its number.
fn trim(tail: &mut Tail) -> u8 {
    let oldest = tail.after(0).next().map_or(0, number);
    tail.drop_oldest();
    oldest
}

fn number(message: &Message) -> u8 {
    message.json().parse().expect("every body is a number")
}
