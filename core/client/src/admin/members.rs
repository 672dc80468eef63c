//! Removes members from a consumer group.

use super::call::outcome;
use super::groups::coordinator_error;
use super::{Admin, Outcomes, reject_duplicates};
use crate::cluster::{CoordinatorType, Target};
use std::time::Duration;
use wellhead_base::Result;
use wellhead_wire::messages::LeaveGroupRequest;
use wellhead_wire::messages::leave_group_request::MemberIdentity;

impl Admin {
    /// Removes members from a group by member id. A member that is still running rejoins.
    pub fn remove_members(
        &self,
        group: &str,
        members: &[&str],
        timeout: Duration,
    ) -> Result<Outcomes<()>> {
        reject_duplicates("member", members)?;
        let group = group.to_owned();
        let members: Vec<String> = members.iter().map(|m| (*m).to_owned()).collect();
        self.run("removing members of a group", timeout, |call| async move {
            call.ensure_brokers().await?;
            let node = call.coordinator(CoordinatorType::Group, &group).await?;
            let moved = |e| coordinator_error(&call.cluster, &group, e);
            let mut out = Vec::with_capacity(members.len());
            // One request per member: old brokers accept no more.
            for id in members {
                let make = |version: i16| {
                    let mut request = LeaveGroupRequest {
                        group_id: group.clone(),
                        ..LeaveGroupRequest::default()
                    };
                    if version >= 3 {
                        request.members = vec![MemberIdentity {
                            member_id: id.clone(),
                            ..MemberIdentity::default()
                        }];
                    } else {
                        request.member_id.clone_from(&id);
                    }
                    request
                };
                let response = call.request(Target::Node(node), make).await.map_err(moved)?;
                let code = response.members.first().map_or(response.error_code, |m| {
                    if response.error_code == 0 { m.error_code } else { response.error_code }
                });
                out.push((id, outcome(code, None).map_err(moved)));
            }
            Ok(out)
        })
    }
}
