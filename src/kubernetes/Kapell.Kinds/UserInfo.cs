namespace Kapell.ApiServer.Http;

/// <summary>The identity of an authenticated user.</summary>
/// <remarks>Kubernetes: k8s.io/apiserver/pkg/authentication/user</remarks>
public sealed record UserInfo
{
    /// <summary>The user name of requests without credentials.</summary>
    public const string Anonymous = "system:anonymous";

    /// <summary>The group of all authenticated users.</summary>
    public const string AllAuthenticated = "system:authenticated";

    /// <summary>The group of anonymous requests.</summary>
    public const string AllUnauthenticated = "system:unauthenticated";

    /// <summary>The superuser group, whose members may do everything.</summary>
    public const string Masters = "system:masters";

    /// <summary>The user name.</summary>
    public required string Name { get; init; }

    /// <summary>The user's unique ID; empty if the authenticator provides none.</summary>
    public string Uid { get; init; } = "";

    /// <summary>The groups that the user belongs to.</summary>
    public IReadOnlyList<string> Groups { get; init; } = [];

    /// <summary>Additional attributes from the authenticator, such as the pod that a token is bound to.</summary>
    public IReadOnlyDictionary<string, IReadOnlyList<string>> Extra { get; init; } = new Dictionary<string, IReadOnlyList<string>>();

    /// <summary>The API server's own identity, for internal writes such as bootstrapping.</summary>
    public static UserInfo Loopback { get; } = new() { Name = "system:apiserver", Groups = [Masters, AllAuthenticated] };

    /// <summary>The identity of requests without credentials.</summary>
    public static UserInfo AnonymousUser { get; } = new() { Name = Anonymous, Groups = [AllUnauthenticated] };
}
