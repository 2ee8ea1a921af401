using Kapell.Base;
using Kapell.Lab.Facts;

namespace Kapell.WebConsole.Replays;

/// <summary>Says a lab's state in Korean. The keeper speaks English, so these sentences are made from its facts.</summary>
internal static class KoreanVerdicts
{
    public static string Of(StoreFacts? store) => store switch
    {
        null => "응답하는 etcd 멤버가 없습니다",
        { Leader: "" } => $"리더가 없습니다: 멤버 {store.Members}개 중 {store.Quorum}개가 동의할 때까지 쓰기가 거부됩니다",
        _ => $"임기 {store.Term}의 리더는 {store.Leader}입니다. 멤버 {store.Members}개 중 {store.Quorum}개가 동의해야 하므로 "
            + (store.MayFail == 0 ? "하나라도 더 멈추면 쓰기도 멈춥니다" : $"{store.MayFail}개가 더 멈춰도 괜찮습니다"),
    };

    /// <summary>Describes a fault, or the command that ends one. A kind that this release does not know stays English.</summary>
    public static string Of(FaultFacts fault)
    {
        string amount = GoDuration.Format(fault.Amount.Duration());
        string? verdict = (fault.Kind, Math.Sign(fault.Amount.Ticks)) switch
        {
            ("kill", _) => "강제 종료되었습니다",
            ("start", _) => "다시 실행 중입니다",
            ("freeze", _) => "정지되었습니다. 연결은 열려 있지만 응답하지 않습니다",
            ("wake", _) => "다시 움직입니다",
            ("cut", _) => fault.IsOneWay ? "나머지의 메시지는 받지만, 보내는 것은 닿지 않습니다" : "나머지와 연결이 끊겼습니다",
            ("delay", > 0) => $"주고받는 트래픽이 {amount} 더 걸립니다",
            ("delay", _) => "이제 지연이 없습니다",
            ("clock", 0) => "시계가 다시 맞습니다",
            ("clock", var sign) => $"시계가 {amount} {(sign > 0 ? "빠릅니다" : "느립니다")}",
            ("fill", _) => "디스크가 가득 찼습니다",
            ("wipe", _) => "데이터를 모두 잃었습니다. 새 멤버로만 돌아올 수 있습니다",
            _ => null,
        };
        return verdict is null ? fault.Text : $"{string.Join(", ", fault.Machines)}: {verdict}";
    }

    /// <param name="command">The command, with the keeper's answer as its text. The lines after the first are commands to type.</param>
    /// <param name="after">Reads the lab after the command. That may take a second, which would distort the tour's timings.</param>
    public static async Task<string> OfCommandAsync(FaultFacts command, Func<Task<LabFacts>> after)
    {
        string[] lines = command.Text.Split('\n');
        IReadOnlyList<MachineFacts> machines = command.Kind is "heal" or "readdress" ? (await after()).Machines : [];
        IEnumerable<string> starts = machines.Where(static m => m.State == "killed")
            .Select(static m => $"\n  {m.Name}: 아직 종료된 상태입니다: kapell lab start {m.Name}");
        lines[0] = command.Kind switch
        {
            "heal" => "모든 연결이 복구되었습니다" + string.Concat(starts),
            "readdress" => $"{command.Machines[0]}의 새 주소: {machines.First(m => m.Name == command.Machines[0]).Address}",
            _ => Of(command with { Text = lines[0] }),
        };
        return string.Join('\n', lines);
    }
}
