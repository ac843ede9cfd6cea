//! The subcommands and their flags. Those of a member are in [`quorate_config::cli`].

mod backup;
mod connection;
mod dev;
mod etcdctl;
mod export;
mod gateway;
mod help;
mod inspect;
mod installed;
mod kv;
mod migrate;
mod quota;
mod restore;
mod services;
mod services_file;
mod subcommand;

pub use backup::{BackupCommand, RestoreBackup};
pub use connection::{ConnectionFlags, ConsoleCommand, DoctorCommand, Output};
pub use dev::DevCommand;
pub use export::ExportCommand;
pub use gateway::{GatewayAction, GatewayCommand};
pub use inspect::{InspectCommand, Inspection};
pub use installed::{completions, manual};
pub use kv::{
    ChangeFlags, CopyKeys, ExportKeys, FindCommand, ImportKeys, KeysFormat, KvAction, KvCommand,
    LogCommand, RevertKeys, SavedFlags,
};
pub use migrate::MigrateCommand;
pub use quota::{QuotaAction, QuotaCommand};
pub use restore::{BumpFlags, NewMemberFlags, RestoreCommand};
pub(crate) use services::time as service_time;
pub use services::{RegisterCommand, ServiceFlags, ServicesCommand};
pub use subcommand::{
    ConfigCommand, Ignored, MemberCommand, MemberFlags, Subcommand, help, short_help, similar,
};
