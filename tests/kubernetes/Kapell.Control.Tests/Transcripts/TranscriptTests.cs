using Kapell.Control.Tests.Bench;

namespace Kapell.Control.Tests.Transcripts;

/// <summary>
/// Replays the files of <c>Approved/Api</c>: each line at the margin is a step, and the indented lines below it are all that the API
/// server did in reply. This project's README.md lists the steps.
/// </summary>
public sealed class TranscriptTests
{
    public static TheoryData<string> Names =>
        [.. Directory.GetFiles(Folder(), "*.txt").Select(static f => Path.GetFileNameWithoutExtension(f)).Order(StringComparer.Ordinal)];

    [Theory]
    [MemberData(nameof(Names))]
    public async Task The_server_answers_as_approved(string name) =>
        Approved.Check("Api/" + name, await PoolTurns.RunAsync(turns => Replay(name, turns)));

    private static string Replay(string name, PoolTurns turns)
    {
        using Transcript transcript = new(turns);
        try
        {
            return transcript.Replay(Approved.Read("Api/" + name));
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            TestContext.Current.TestOutputHelper!.WriteLine(e.ToString()); // a server that then fails to stop would hide this
            throw;
        }
    }

    private static string Folder([System.Runtime.CompilerServices.CallerFilePath] string here = "") =>
        Path.Combine(Path.GetDirectoryName(here)!, "..", "Approved", "Api");
}
