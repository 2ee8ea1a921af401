namespace Kapell.Traffic.Steps;

/// <summary>A response that the ingress gives in place of the backend. The step that returns it has set the headers.</summary>
internal readonly record struct Answer(int Code, string Text);

/// <summary>One thing that happens to a request before it is forwarded, such as a login or a rewrite. Immutable.</summary>
internal abstract record RequestStep
{
    /// <summary>True if the step keeps clients out, so that no other rule may lead around it.</summary>
    public virtual bool Restricts => IsLogin;

    /// <summary>True if the step needs the client's credentials.</summary>
    public virtual bool IsLogin => false;

    /// <summary>True if the step runs a user's regular expression, which must stay off the threads that poll sockets.</summary>
    public virtual bool MayBlock => false;

    /// <returns>Null if the request goes on.</returns>
    public abstract ValueTask<Answer?> RunAsync(Visit visit);
}
