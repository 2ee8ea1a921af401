using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Cluster.Pki;

/// <summary>
/// The NotBefore that a node's client certificate had before a clock was set back. The API server refuses a certificate from before
/// its node's last removal, so a node that has joined again needs that date back once the clock is right.
/// </summary>
/// <param name="name">The certificate's name in the folder <c>pki</c>.</param>
internal sealed class FormerStart(ClusterLayout layout, string name)
{
    private const int DatesMax = 20;
    private readonly string _file = layout.PkiFile(name + ".former-start");

    /// <returns>The latest of the kept dates that the clock has reached; null if there is none.</returns>
    public DateTimeOffset? Reached(DateTimeOffset now) => Read().LastOrDefault(date => date < now);

    /// <summary>Adds a date. The others stay, because any of them may be from a clock that was ahead.</summary>
    public void Keep(DateTimeOffset date)
    {
        IEnumerable<string> lines =
            Read().OfType<DateTimeOffset>().Union([date]).TakeLast(DatesMax).Select(static kept => KubeTime.Format(kept));
        PrivateFile.WritePublic(_file, Encoding.ASCII.GetBytes(string.Join('\n', lines)));
    }

    private IEnumerable<DateTimeOffset?> Read() => OptionalFile.ReadLines(_file)
        .Select(static line => KubeTime.TryParse(line, out DateTimeOffset date) ? date : (DateTimeOffset?)null).Order();
}
