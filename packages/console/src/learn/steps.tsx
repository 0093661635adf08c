// The steps of the tour.
import type { ComponentChild } from "preact";
import { t } from "../preferences.ts";
import { BlockLesson } from "./block-lesson.tsx";
import { LeaderComparison } from "./leader-comparison.tsx";
import { QuorumBoard } from "./quorum-board.tsx";
import { crashButtons, LessonCluster } from "./simulated-cluster.tsx";

export interface Step {
  readonly title: () => string;
  readonly text: () => readonly string[];
  readonly figure: () => ComponentChild;
}

const EQUAL_5 = [1, 1, 1, 1, 1];

export const STEPS: readonly Step[] = [
  {
    title: () => t("Several copies, one answer", "多个副本，一个答案"),
    text: () => [
      t(
        "A value on one machine is gone when that machine fails. Here, five members hold the same counter, and clients at all of them increase it.",
        "只存在一台机器上的值会随机器故障而丢失。这里五个成员保存同一个计数器，各处的客户端都在增加它。",
      ),
      t("Crash one. The others go on, and no increase is lost.", "让一个崩溃。其他成员继续工作，没有任何增加丢失。"),
    ],
    figure: () => <LessonCluster key="copies" members={5} buttons={crashButtons(1)} />,
  },
  {
    title: () => t("A quorum", "法定多数"),
    text: () => [
      t(
        "A member cannot wait for all others: some may be down. It waits for a quorum, a set that is large enough.",
        "成员不能等待所有其他成员：其中一些可能已宕机。它只等待法定多数，即足够大的一组成员。",
      ),
      t(
        "Large enough means: any two quorums share a member. That member knows the first value and does not accept a second one.",
        "足够大的含义是：任意两个法定多数都有共同成员。该成员知道第一个值，因此不会接受第二个。",
      ),
    ],
    figure: () => <QuorumBoard key="quorum" stakes={EQUAL_5} quorum={3} />,
  },
  {
    title: () => t("Why a majority", "为什么是多数"),
    text: () => [
      t(
        "With a quorum of two, two clients can store different values at the same time.",
        "如果法定多数为 2，两个客户端可以同时存储不同的值。",
      ),
      t(
        "Move the quorum up until no counterexample is left. The first safe size is the majority.",
        "增大法定多数，直到不再有反例。第一个安全的大小就是多数。",
      ),
    ],
    figure: () => <QuorumBoard key="majority" stakes={EQUAL_5} quorum={2} />,
  },
  {
    title: () => t("A partition", "网络分区"),
    text: () => [
      t(
        "A broken network can split the members into groups. The group with a quorum goes on. The members of the other group wait, because they cannot know what the first group decides.",
        "网络故障会把成员分成几组。拥有法定多数的一组继续工作。另一组的成员等待，因为它们无法知道第一组的决定。",
      ),
      t(
        "Cut off D and E. Their counters stand still. When you reconnect them, they catch up.",
        "隔离 D 和 E。它们的计数器停止。重新连接后会追上。",
      ),
    ],
    figure: () => {
      const actions = [3, 4].map((member) => ({ kind: "cut" as const, member }));
      const text = t("Cut off or reconnect D and E", "隔离或重新连接 D 和 E");
      return <LessonCluster key="partition" members={5} buttons={[{ text, actions }]} />;
    },
  },
  {
    title: () => t("What the crash of a leader costs", "领导者宕机的代价"),
    text: () => [
      t(
        "Many systems elect a leader that orders all writes. If it crashes, no write is accepted until a timeout has passed and another leader is elected.",
        "许多系统选出一个领导者来排序所有写入。如果它宕机，在超时并选出新领导者之前，任何人都无法写入。",
      ),
      t(
        "Both sides have the same network, the same clients and an election timeout of ten message delays. Each point is a write; the higher it is, the longer the client waited.",
        "两边使用相同的网络和客户端，选举超时为消息延迟的十倍。每个点是一次写入；越高表示等待越久。",
      ),
    ],
    figure: () => <LeaderComparison key="leader" />,
  },
  {
    title: () => t("Blocks and references", "区块与引用"),
    text: () => [
      t(
        "Quorate needs no leader, because each member proposes its own blocks. A row shows the blocks of one member, and a column shows one round.",
        "Quorate 不需要领导者，因为每个成员都提出自己的区块。每一行是一个成员的区块，每一列是一轮。",
      ),
      t(
        "A block proposes commands, and supports earlier blocks by referencing them. All members order the committed blocks by the same rule, so all get the same log. Follow one write through its three moments.",
        "区块既提出命令，也通过引用来支持之前的区块。所有成员按同一规则为已提交的区块排序，因此得到相同的日志。请分三步跟随一次写入。",
      ),
    ],
    figure: () => <BlockLesson key="blocks" />,
  },
  {
    title: () => t("A member joins", "成员加入"),
    text: () => [
      t(
        "A new replica begins as a joining member: it copies the state and follows the log, but counts in no quorum. When it has caught up, a command in the log gives it a seat.",
        "新副本最初是加入中的成员：它复制状态并跟随日志，但不计入法定多数。追上之后，日志中的一条命令使它获得席位。",
      ),
      t(
        "All members change the quorum at that same command, which begins a new epoch. Add E, and watch its counter. The writes go on.",
        "所有成员都在这同一条命令处更改法定多数，新的纪元由此开始。添加 E，观察它的计数器。写入不会停止。",
      ),
    ],
    figure: () => (
      <LessonCluster
        key="join"
        members={4}
        hasSpare
        buttons={[{ text: t("Add E", "添加 E"), actions: [{ kind: "add", member: 4 }] }]}
      />
    ),
  },
  {
    title: () => t("Stake", "权益"),
    text: () => [
      t(
        "Members can count differently, for example by operator. A quorum is then an amount of stake, not a number of members.",
        "成员的权重可以不同，例如按运营者区分。此时法定多数是权益的数量，而不是成员个数。",
      ),
      t(
        "Here A has 3 of 7. A and one other member are a quorum, and so are the four others together.",
        "这里 A 拥有 7 份中的 3 份。A 加上任意一个成员即为法定多数；其余四个成员合起来也是。",
      ),
    ],
    figure: () => <QuorumBoard key="stake" stakes={[3, 1, 1, 1, 1]} quorum={4} crash={3} />,
  },
  {
    title: () => t("Byzantine members", "拜占庭成员"),
    text: () => [
      t(
        "A Byzantine member can send x to one quorum and y to another. So two quorums must share more members than may be Byzantine.",
        "拜占庭成员对一个法定多数说 x，对另一个说 y。因此两个法定多数的共同成员必须多于可能的拜占庭成员。",
      ),
      t(
        "With three members, one of them Byzantine, only a quorum of all three is safe, and then a silent member stops everything. Four members are enough: 3f\u00a0+\u00a01.",
        "三个成员中有一个拜占庭成员时，只有全部三个才安全，但任何一个沉默都会使一切停止。四个成员就足够了：3f + 1。",
      ),
    ],
    figure: () => (
      <div class="pair">
        <QuorumBoard key="three" stakes={[1, 1, 1]} quorum={2} byzantine={1} crash={1} />
        <QuorumBoard key="four" stakes={[1, 1, 1, 1]} quorum={3} byzantine={1} crash={1} />
      </div>
    ),
  },
  {
    title: () => t("Mistake: half, rounded up, plus one", "误区：一半向上取整再加一"),
    text: () => [
      t(
        "Some texts compute a quorum as ⌈n/2⌉ + 1. For five members that is four.",
        "有些资料把法定多数算作 ⌈n/2⌉ + 1。五个成员时为 4。",
      ),
      t(
        "It is safe, but two crashed members stop the cluster, although three would be enough. Lower the quorum to three and see. The right formula is ⌊n/2⌋ + 1.",
        "它是安全的，但两个成员崩溃就会使集群停止，而三个其实已足够。把法定多数降到 3 试试。正确的公式是 ⌊n/2⌋ + 1。",
      ),
    ],
    figure: () => <QuorumBoard key="rounded" stakes={EQUAL_5} quorum={4} crash={2} />,
  },
  {
    title: () => t("Mistake: only odd numbers work", "误区：只能用奇数个成员"),
    text: () => [
      t(
        "Four members tolerate one crash, as three do. The fourth adds no tolerance, but it breaks nothing.",
        "四个成员可以容忍一个崩溃，与三个相同。第四个不增加容错，但也不会破坏任何东西。",
      ),
      t("Crash one of the four. The writes go on.", "让四个中的一个崩溃。写入继续。"),
    ],
    figure: () => <LessonCluster key="even" members={4} buttons={crashButtons(3)} />,
  },
  {
    title: () => t("Mistake: a smaller quorum in a partition", "误区：分区时缩小法定多数"),
    text: () => [
      t(
        "Members seem to be down, so why not count a majority of the others? Because the missing members may think the same.",
        "有些成员似乎宕机了，为什么不按其余成员计算多数？因为失联的成员可能也这么想。",
      ),
      t(
        "Here A, B and C see each other, and so do D and E. Both groups accept a value.",
        "这里 A、B、C 互相可见，D、E 互相可见。两组都接受了一个值。",
      ),
    ],
    figure: () => (
      <QuorumBoard
        key="shrinking"
        stakes={EQUAL_5}
        quorum={3}
        groups={[
          [0, 1, 2],
          [3, 4],
        ]}
        isShrinking
      />
    ),
  },
];
