// The diagnostics of `explain` in Chinese. The replica words them in English, and names their kind.
import type { Diagnostic, DiagnosticKind, StatusReport, Wait } from "@quorate/client/api";
import { stakeWords } from "@quorate/core";
import { duration } from "../format.ts";

type Texts = readonly [what: string, todo: string];

/** Formats an amount of stake in Chinese: as `权益 3` (stake 3) if `isWeighted`, and otherwise as `3 个成员` (3 members). */
export const stakeInChinese = (count: number, isWeighted: boolean): string =>
  isWeighted ? `权益 ${count}` : `${count} 个成员`;

export function inChinese({ amount = 0, kind, members = [], wait }: Diagnostic, status: StatusReport): Texts {
  const { appliedIndex, epoch, level, quorum, replica, storage, undecidedRound } = status;
  const self = replica.name;
  const names = members.join("、");
  const { atLeast, atMost, isWeighted } = stakeWords(status.members);
  const stake = (count: number) => stakeInChinese(count, isWeighted);
  const spare = atMost(Math.max(0, quorum.voting - quorum.needed));
  const files = storage.encryption?.remaining.join("、") ?? "";
  const secondProcess = `检查是否有第二个进程在使用 ${names} 的密钥；如果没有，请停用 ${names} 并查明谁在控制它`;
  const laterLevel = "运行 quorate level raise";
  const texts: Readonly<Record<DiagnosticKind, Texts>> = {
    "no-quorum": [
      `没有法定多数：${self} 只能联系到 ${stake(atMost(quorum.reachable))}，需要 ${stake(atLeast(quorum.needed))}；${names} 没有响应`,
      `启动 ${names} 中的至少 ${stake(atLeast(quorum.needed - quorum.reachable))}；如果它们正在运行，请检查它们与 ${self} 之间的网络，以及日志中被拒绝的连接`,
    ],
    "members-down": [
      `${names} 没有响应；集群仍在提交，${spare > 0 ? `还可以容忍 ${stake(spare)}故障` : "但不能再有成员故障"}`,
      `重新启动 ${names}，或检查网络；如果要减少成员，请使用 quorate member remove`,
    ],
    equivocation: [`${names} 在同一轮提出了不同的区块`, secondProcess],
    "false-signature": [`${names} 发送了无效的签名，因此 ${self} 在重启之前不再读取它的消息`, secondProcess],
    "member-behind": [
      `${names} 已连接，但比 ${self} 落后 ${amount} 轮`,
      `检查 ${names} 的磁盘、CPU 和网络；其他成员不会等待它`,
    ],
    "member-not-voting": [
      `${names} 正在运行，但没有参与投票；${spare > 0 ? `还可以容忍 ${stake(spare)}故障` : "不能再有成员故障"}`,
      `如果 ${names} 刚启动，请稍等；否则请为它增加 CPU 时间、磁盘空间或带宽，或降低负载`,
    ],
    "member-backlog": [
      `${names} 的状态比它的投票落后 ${duration(amount)}，它的客户端需要等待；如果法定多数需要它，回执和新纪元也会延迟`,
      `如果 ${names} 之前停止过，请等待；否则请为它增加 CPU 时间或换用更快的磁盘，并让它的客户端使用其他成员`,
    ],
    "slow-link": [
      `到 ${names} 的往返时间为 ${amount} 毫秒，远高于其他成员`,
      `如果 ${names} 距离较远，则无需处理；否则请检查它的负载和网络`,
    ],
    "dead-link": [
      `${members.join(" 与 ")} 都在运行，但它们之间的连接已断开`,
      `检查 ${members.join(" 与 ")} 之间两个方向的路由和防火墙，以及日志中被拒绝的连接`,
    ],
    "late-blocks": [
      `${names} 的区块曾经迟到，因此提交不再等待它们`,
      `如果 ${names} 之前停止过，则无需处理；否则请检查它的磁盘、负载和网络`,
    ],
    "other-window": [
      `按 ${self} 测得的往返时间，窗口宜为 ${amount} 轮，而现在是 ${status.cluster.window} 轮`,
      `请阅读 docs/regions.md，然后以管理员身份运行 quorate call MEMBER.WINDOW ${amount}`,
    ],
    "clock-offset": [
      `${names} 的时钟比 ${self} ${amount > 0 ? "快" : "慢"} ${Math.abs(amount)} 毫秒`,
      "用 NTP 或 chrony 同步所有成员的时钟",
    ],
    "not-ready": [
      `${self} 尚不能处理线性一致的操作`,
      "如果它刚启动，请稍等；否则请查看它的日志，并在其他成员上运行 explain",
    ],
    "logs-lost": [
      `丢失日志的成员太多（${names}），其余成员不足以完成恢复`,
      "如果持续如此，请保留数据目录并停止所有成员；在每个成员上运行 quorate recover plan，再在数据最新的成员上运行 quorate recover apply。新集群的每个成员必须使用 quorate init 创建的数据目录启动",
    ],
    halted: [
      `${self} 已自行停止，以避免错误的结果`,
      "保留它的日志和数据目录并报告问题；然后用空的数据目录启动它，它会自行恢复",
    ],
    suspicious: [
      `${self} 不再响应请求，因为另一个成员在同一次提交后的状态不同`,
      "启动已停止的成员，让多数来判定；如果没有一致的多数，请停止所有成员，选择一个运行 quorate backup，再用 quorate restore 创建新集群",
    ],
    recovering: [
      `${self} 丢失了磁盘；在足够多的成员报告它之前的区块以前，它不响应请求`,
      "启动已停止的成员，然后等待恢复完成。新集群的每个成员必须使用 quorate init 创建的数据目录启动",
    ],
    restoring: [
      `${self} 正在获取快照，因为它丢失了状态，或无法应用它错过的提交`,
      "等待它获取快照；其他成员仍在提供服务",
    ],
    "disk-full": [`${self} 的磁盘已满`, "释放其文件系统的空间，然后重新启动它"],
    "disk-nearly-full": [`${self} 的磁盘即将写满：它拒绝会增加数据的命令`, "释放其文件系统的空间，或删除一些键"],
    undecided: [
      `虽然已连接到法定多数，却没有任何提交；最早未决定的是第 ${undecidedRound} 轮`,
      "在其他成员上运行 explain，因为只有它们能看到单向中断的连接；然后检查网络",
    ],
    "applying-behind": [
      `${self} 有 ${amount} 次已决定的提交尚未应用`,
      `如果 ${self} 此前停机或断网，请等待；否则查找耗时很长的命令，并检查存放状态的磁盘`,
    ],
    "log-time-ahead": [
      `日志时间比时钟快 ${duration(amount)}：多数时钟曾经偏快，或者现在偏慢`,
      "用 NTP 或 chrony 校正时钟，并查明原因；键和锁可能在时间跳变时提前过期",
    ],
    "event-loop-lag": [
      `${self} 的事件循环延迟了 ${amount} 毫秒（第 99 百分位）`,
      "检查其 CPU 上的其他负载、非常大的命令和缓慢的模块",
    ],
    "clients-closed": [
      `${self} 因过载关闭了客户端连接（自启动以来共 ${amount} 个）`,
      "在日志行“closed a client because of an overload”中查找其地址和用户；如果该负载是预期的，请增大堆和 clients.memory",
    ],
    "low-durability": [
      `${self} 的持久性设置为 ${replica.durability}：${replica.durability === "os" ? "如果法定多数同时断电，已确认的命令可能丢失" : "如果法定多数同时停止，全部数据都会丢失"}`,
      "如果这是有意的，则无需处理；否则请将 durability 设为 fsync",
    ],
    spare: [
      `${self} 是备用副本，正在跟随日志，已到第 ${appliedIndex} 次提交`,
      "让客户端连接成员；如果备用副本没有连接，请检查网络，并确认 member list 中有它",
    ],
    retired: [`${self} 已从集群中移除，即将停止`, "删除它的数据和密钥"],
    leaving: [
      `${self} 已从集群中移除，正在等待法定多数进入纪元 ${epoch}`,
      "让客户端连接其他成员，并启动已停止的成员；之后此副本会自行结束",
    ],
    "epoch-behind": [
      `${self} 正在获取纪元 ${epoch} 开始时的状态，已到第 ${appliedIndex} 次提交`,
      "如果它有连接，请等待；否则请启动其他成员，或检查网络",
    ],
    "unknown-key": [
      `${self} 所知的纪元中都没有它的密钥，也没有成员接受它加入`,
      `如果 ${self} 是成员，请给它该成员的密钥；如果它是新副本，请确认邀请未被取消，且 peers.addresses 中有现任成员`,
    ],
    learner: [
      `${self} 是加入中的成员，正在追赶，已到第 ${appliedIndex} 次提交`,
      "请等待；如果提交数不再增长，请在成员上运行 explain，因为晋升需要法定多数",
    ],
    successor: [
      `${names} 在 quorate recover 之后已成为新集群，而 ${self} 属于旧集群`,
      "如果运维人员在那里运行过 quorate recover，请停止此副本；要继续使用这台机器，请在那里运行 quorate member add，再在这里用新目录运行 quorate join",
    ],
    "successor-claimed": [
      `${names} 声称自己已成为新集群，但本集群运行正常`,
      `如果运维人员在 ${names} 上运行过 quorate recover，则有两个集群在提供服务，请停止其中一个；否则请运行 quorate member replace ${names}`,
    ],
    "learner-catches-up": [`加入中的成员 ${names} 正在追赶，尚不计入法定多数`, "无需处理；它会自动获得席位"],
    "learner-down": [
      `加入中的成员 ${names} 与 ${self} 之间没有连接`,
      `启动 ${names}，或用 quorate member cancel 移除它`,
    ],
    "spare-down": [
      `备用副本 ${names} 与 ${self} 之间没有连接，因此无法替换故障成员`,
      `启动 ${names}，或用 quorate member cancel 移除它`,
    ],
    "feeder-down": [
      `观察者 ${self} 与 ${names} 之间没有连接`,
      "启动它的上游观察者，或检查网络；没有上游时，观察者直接跟随成员",
    ],
    "observer-stale": [
      `观察者 ${self} 已有 ${duration(amount)} 未能确认自己是最新的`,
      `检查网络；在成员上运行 explain，并确认 quorate member list 中仍有 ${self}`,
    ],
    "level-possible": [
      `所有成员都支持功能级别 ${level.possible}，而集群的级别是 ${level.current}`,
      `确认新版本可靠之后，${laterLevel}`,
    ],
    "level-mixed": [
      `部分成员支持更高的功能级别，而 ${names} 只支持级别 ${level.current}`,
      `逐个升级这些成员，然后${laterLevel}`,
    ],
    "encryption-pending": [
      `${self} 的这些文件可能含有明文，或需要旧的加密密钥：${files}`,
      "请等待：恢复的状态写入磁盘后，副本会删除它们",
    ],
    "encryption-incomplete": [
      `${self} 的这些文件可能含有明文，或需要旧的加密密钥：${files}`,
      "保留旧密钥，排除副本日志中记录的原因，然后向它发送 SIGHUP",
    ],
    "default-user-open": [
      "集群已有用户，但客户端无需登录：用户 default 没有密码",
      "所有客户端都改为登录之后，以管理员身份运行 ACL SETUSER default off",
    ],
    "import-mode": [
      "集群处于导入模式：不淘汰任何键，只有租户的键会过期",
      "请完成导入；如要放弃，以管理员身份运行 CONFIG SET import-mode no",
    ],
    "step-rate": [
      `限制写入的是步数速率而不是硬件：${self} 已用完它在每秒 ${amount} 步中的份额`,
      "请把写入分散到所有成员；如要提高速率，请阅读 docs/step-rate.md",
    ],
    "backups-missing": [
      "集群应有定时备份，但没有副本按时完成备份",
      "请为一个成员添加 backup 设置，或检查其日志；如不再需要备份，以管理员身份运行 SETTING.SET expect-backups no",
    ],
    "work-suspended": [
      `${amount} 项工作执行失败，已被挂起`,
      "以管理员身份运行 WORK.LIST；排除原因后运行 WORK.RETRY，或运行 WORK.DROP",
    ],
    "work-fatal": [
      `提交 ${amount} 中的工作会导致副本退出，本副本不应用该提交`,
      "启动缺席的成员，集群会自行继续；否则运行 quorate explain，查看 quorate skip 命令及其风险",
    ],
    "work-skipped": [
      "集群最近跳过了一项会导致副本退出的工作",
      "在审计日志的 WORK.SKIPPED 条目中查看用户和命令；用 quorate skip --report 的输出报告缺陷",
    ],
    "feed-stopped": [
      `${amount} 个变更流已停止，不再记录变更`,
      "在“变更流”页面或用 FEED.INFO 查看原因；排除原因后运行 FEED.RESTART，或运行 FEED.DROP",
    ],
  };
  const checkDisk = "检查它的磁盘；让它的客户端连接其他副本";
  const waits: Readonly<Record<Wait, Texts>> = {
    "log-replay": [`${self} 正在读取它的日志`, "请等待"],
    "lost-disk": texts.recovering,
    "new-log": [`${self} 有了新的区块日志，正在等待集群提交这一变化`, "请等待；启动已停止的成员"],
    snapshot: texts.restoring,
    "old-level": [
      `${self} 需要快照，因为它的版本不再支持最初那些提交的功能级别`,
      "启动其他成员；新集群请使用此版本生成的创世文件",
    ],
    "epoch-state": texts["epoch-behind"],
    "weak-epoch": [
      `${self} 不响应请求，因为它所知的最新纪元能容忍的拜占庭权益低于 minimum.byzantine`,
      "检查它与成员之间的连接；如果集群降低了故障模型，请调低 minimum.byzantine 并重启副本",
    ],
    "fatal-work": texts["work-fatal"],
    "counter-skip": [`${self} 正在等待所有成员同意为新版本关闭计数器`, texts["work-fatal"][1]],
    vouchers: [
      `${self} 更换了版本，而没有成员能确认旧版本是否拒绝过下一次提交中的命令`,
      "启动已停止的成员；如果所有成员都在运行，请用旧版本启动它们，然后逐个升级",
    ],
    "upgrade-flush": [`${self} 正在把升级开始时的状态写入磁盘`, checkDisk],
    "state-flush": [`${self} 正在等待状态写入磁盘`, checkDisk],
    "log-sync": [`${self} 正在等待区块日志同步到磁盘`, checkDisk],
    "epoch-end": [
      `成员变更结束了纪元 ${epoch}，但尚无法定多数为其最终状态签名`,
      "启动已停止的成员，并检查其他成员的磁盘",
    ],
    sources: [`${self} 的来源没有提供任何提交`, "在成员上运行 explain"],
    blocks: texts.undecided,
  };
  return wait === undefined ? texts[kind] : waits[wait];
}
