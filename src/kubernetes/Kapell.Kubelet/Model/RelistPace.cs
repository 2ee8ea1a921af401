namespace Kapell.Kubelet.Model;

/// <summary>
/// The pauses between relists. They are short for a while after the start of an init container, because its pod waits for the relist that
/// finds it ended.
/// </summary>
internal sealed class RelistPace
{
    public static readonly TimeSpan Usual = TimeSpan.FromSeconds(1);

    /// <summary>The pause on a node that has no pods.</summary>
    public static readonly TimeSpan Empty = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan Quick = TimeSpan.FromMilliseconds(100);
    private int _quickLeft;

    public void Hurry(int relists) => Volatile.Write(ref _quickLeft, relists);

    public TimeSpan NextPause() => Volatile.Read(ref _quickLeft) > 0 && Interlocked.Decrement(ref _quickLeft) >= 0 ? Quick : Usual;
}
