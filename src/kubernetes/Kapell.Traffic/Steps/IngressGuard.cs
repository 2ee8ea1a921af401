namespace Kapell.Traffic.Steps;

/// <summary>The steps that the annotations of an Ingress or Service put before its backend. Not changed once a table has it.</summary>
internal sealed class IngressGuard
{
    /// <summary>The reasons why the routes are not served. Empty: every restriction is enforced.</summary>
    public List<string> Faults { get; init; } = [];

    /// <summary>True if one of the <see cref="Faults"/> concerns all paths of the Ingress's hosts.</summary>
    public bool ClosesHost { get; set; }

    public bool NeedsHttps { get; set; }

    public List<RequestStep> Steps { get; init; } = [];

    public bool IsEmpty => !Restricts && Steps.Count == 0;

    public bool HasLogin => Steps.Exists(static s => s.IsLogin);

    /// <summary>True if some clients are refused even over HTTPS.</summary>
    public bool KeepsOut => Faults.Count > 0 || Steps.Exists(static s => s.Restricts);

    public bool Restricts => NeedsHttps || KeepsOut;

    /// <summary>This guard without its rewrites and headers, for requests that reach the same Service by another rule.</summary>
    public IngressGuard Restrictions => field ??= new IngressGuard
    {
        Faults = Faults,
        NeedsHttps = NeedsHttps || (HasLogin && Steps.Exists(static s => s is HttpsRedirect)),
        Steps = Steps.FindAll(static s => s.Restricts),
    };
}
