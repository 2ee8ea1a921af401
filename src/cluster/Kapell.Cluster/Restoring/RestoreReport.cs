using Kapell.Base;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Restoring;

/// <summary>Prints one line for each object of <c>kapell restore --only</c>, and counts the outcomes.</summary>
internal sealed class RestoreReport(TextWriter output)
{
    private int _restored, _existing, _leftOut, _failed;

    /// <summary>Adds the cluster to the commands that a line suggests.</summary>
    public Func<string, string> Address { get; init; } = static line => line;

    /// <param name="note">How the object differs from the backup; empty if it does not.</param>
    public void Restored(string title, string note) => Line(ref _restored, note.Length > 0 ? $"{title}: {note}" : title);

    public void Exists(string title) => Line(ref _existing, $"{title} exists and is not changed");

    public void LeftOut(string title, string why) => Line(ref _leftOut, $"{title} is left out: {why}");

    public void Failed(string title, string why) => Line(ref _failed, $"{title} was not restored: {why}");

    public void Note(string title, string note) => output.WriteLine(VisibleText.Line(Address($"{title}: {note}")));

    /// <exception cref="UpException">An object failed.</exception>
    public void End(DateTimeOffset asOf, bool isDryRun)
    {
        output.WriteLine($"{CountedNoun.Of(_restored, "object")} {(isDryRun ? "would be " : "")}restored, as of "
            + $"{asOf.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z; {_existing} there already, {_leftOut} left out. Events, leases and objects "
            + "without a namespace are never copied, except the volumes of claims");
        if (_failed > 0)
        {
            throw new UpException($"{CountedNoun.Of(_failed, "object")} {(isDryRun ? "cannot" : "could not")} be restored",
                "mend what the lines above name, and run the same command again; it changes no object that exists");
        }
    }

    private void Line(ref int count, string text)
    {
        count++;
        output.WriteLine(VisibleText.Line(Address(text)));
    }
}
