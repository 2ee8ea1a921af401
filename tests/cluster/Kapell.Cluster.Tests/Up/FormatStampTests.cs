using Kapell.Cluster.DataFolder;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class FormatStampTests : IDisposable
{
    private readonly ClusterLayout _layout = new(Directory.CreateTempSubdirectory("kapell-format-").FullName);

    public void Dispose() => Directory.Delete(_layout.DataDir, recursive: true);

    [Fact]
    public void A_current_data_folder_opens_and_one_of_a_newer_release_is_refused()
    {
        FormatStamp.Check(_layout, "0.1.0"); // folders of older releases have no stamp
        FormatStamp.Write(_layout, "0.1.0");
        FormatStamp.Check(_layout, "0.1.0");
        File.WriteAllText(_layout.FormatFile, $$"""{"format":{{FormatStamp.Known + 1}},"program":"9.1.0"}""");
        string refusal = Assert.Throws<UpException>(() => FormatStamp.Check(_layout, "0.1.0")).Message;
        Assert.Contains("was written by kapell 9.1.0", refusal, StringComparison.Ordinal);
        Assert.Contains("next: start kapell 9.1.0 or a newer one", refusal, StringComparison.Ordinal);
    }
}
