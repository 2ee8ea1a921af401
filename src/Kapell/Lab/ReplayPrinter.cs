using System.Globalization;
using System.Text.Json;
using Kapell.Base;
using Kapell.WebConsole.Quorum;

namespace Kapell.Cli.Lab;

/// <summary>Prints a replay, one step on each line.</summary>
internal static class ReplayPrinter
{
    public static void Print(Replay replay, bool asJson, bool inKorean, TextWriter output)
    {
        foreach (string line in asJson ? [JsonSerializer.Serialize(replay, QuorumJson.Default.Replay)] : replay.Steps.Select(s =>
            string.Create(CultureInfo.InvariantCulture, $"{s.Micros / 1000.0,7:0.0} ms  {(inKorean ? s.Korean : s.English)}")))
        {
            output.WriteLine(VisibleText.Line(line));
        }
    }
}
