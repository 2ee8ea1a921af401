using System.Text;
using System.Text.Json;
using Kapell.Base;
using Kapell.Lab.Facts;
using Kapell.WebConsole.Replays;

namespace Kapell.Cli.Lab;

/// <summary>Formats a lab's status as a table or as JSON.</summary>
internal static class LabPrinter
{
    public static string Json(LabFacts facts) => JsonSerializer.Serialize(facts, LabFactsJson.Default.LabFacts) + "\n";

    public static string Text(LabFacts facts, bool inKorean)
    {
        // The columns cover both cluster labs and store labs. A column that is empty for all machines is omitted.
        (string Title, Func<MachineFacts, string> Cell)[] columns =
        [
            ("NAME", static m => m.Name), ("STATE", static m => m.State),
            ("NODE", static m => m.NodeReady switch { true => "Ready", false => "not ready", null => "" }),
            ("ADDRESS", static m => m.Address),
            ("FOLLOWS", static m => m.Member is null ? "" : m.Member.Leader == m.Name ? "(leads)" : m.Member.Leader.Length > 0
                ? m.Member.Leader : "nobody"),
            ("TERM", static m => $"{m.Member?.Term}"), ("LOG", static m => $"{m.Member?.LogIndex}"),
            ("REVISION", static m => $"{m.Member?.Revision}"),
        ];
        string[][] shown = [.. columns.Where(c => facts.Machines.Any(m => c.Cell(m).Length > 0))
            .Select(c => (string[])[c.Title, .. facts.Machines.Select(c.Cell)])];
        StringBuilder text = new();
        for (int row = 0; row <= facts.Machines.Count; row++)
        {
            text.AppendLine(string.Join("  ", shown.Select(column => column[row].PadRight(column.Max(static c => c.Length)))).TrimEnd());
        }

        text.AppendLine(inKorean ? KoreanVerdicts.Of(facts.Store) : StoreLine(facts.Store));
        foreach (MachineFacts ended in facts.Machines.Where(static m => m.Reason.Length > 0))
        {
            text.AppendLine(inKorean ? $"{ended.Name}: 스스로 종료되었습니다: {ended.Reason}" : $"{ended.Name} ended by itself: {ended.Reason}");
        }

        foreach (FaultFacts fault in facts.Faults)
        {
            text.AppendLine(inKorean ? "일부러 낸 고장 - " + KoreanVerdicts.Of(fault) : "broken on purpose: " + fault.Text);
        }

        return text.ToString();
    }

    private static string StoreLine(StoreFacts? store) =>
        store is null ? "no member of the store answers"
        : store.Leader.Length == 0
        ? $"nobody leads: {store.Quorum} of {CountedNoun.Of(store.Members, "member")} must agree, and writes are refused until they do"
        : $"{store.Leader} leads in term {store.Term}; {store.Quorum} of {CountedNoun.Of(store.Members, "member")} must agree, so "
            + $"{(store.MayFail == 0 ? "none" : store.MayFail)} may still fail";
}
