using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.ApiServer.Authorization;

/// <summary>The Node authorizer: a kubelet may read the objects that its pods need, and write its own objects.</summary>
/// <remarks>Kubernetes: plugin/pkg/auth/authorizer/node/node_authorizer.go</remarks>
internal sealed class NodeAuthorizer(NodeGraph graph, NodeObjects objects) : IMemoryAuthorizer
{
    private const string UserPrefix = "system:node:";
    private const string LeaseNamespace = "kube-node-lease";

    private readonly List<PolicyRule> _rules = BootstrapPolicy.NodeRules();

    /// <summary>The node name in a kubelet's credentials, or null if the user is not a node.</summary>
    public static string? NodeOf(string userName, IReadOnlyList<string> groups) =>
        userName.StartsWith(UserPrefix, StringComparison.Ordinal) && groups.Contains("system:nodes") ? userName[UserPrefix.Length..] : null;

    public AuthorizationResult Decide(AuthorizationAttributes request)
    {
        if (NodeOf(request.User.Name, request.User.Groups) is not { } node)
        {
            return AuthorizationResult.NoOpinion();
        }

        if (node.Length == 0)
        {
            return AuthorizationResult.NoOpinion($"unknown node for user {GoQuote.Of(request.User.Name)}");
        }

        return (request.IsResourceRequest ? request.Group + "/" + request.Resource : "") switch
        {
            "/secrets" or "/configmaps" => Related(node, request, ["get", "list", "watch"]),
            "/persistentvolumeclaims" when request.Subresource.Length == 0 => Related(node, request, ["get"]),
            "/persistentvolumeclaims" when request.Subresource == "status" => ClaimStatus(node, request),
            "/persistentvolumes" or "storage.k8s.io/volumeattachments" => OfCluster(node, request),
            "resource.k8s.io/resourceclaims" => Related(node, request, ["get"]),
            "resource.k8s.io/resourceslices" => Slice(node, request),
            "certificates.k8s.io/podcertificaterequests" => PodCertificateRequest(node, request),
            "storage.k8s.io/csinodes" => CsiNode(node, request),
            "/serviceaccounts" => Token(node, request),
            "coordination.k8s.io/leases" => Lease(node, request),
            "/nodes" => Node(node, request),
            "/pods" => Pod(node, request),
            _ => ByRules(request),
        };
    }

    private AuthorizationResult ByRules(AuthorizationAttributes request) =>
        _rules.Any(r => r.Allows(request)) ? AuthorizationResult.Allow() : AuthorizationResult.NoOpinion();

    private AuthorizationResult Related(string node, AuthorizationAttributes request, string[] verbs)
    {
        if (!verbs.Contains(request.Verb))
        {
            return AuthorizationResult.NoOpinion(
                verbs.Length == 1 ? "can only get individual resources of this type" : "can only read resources of this type");
        }

        if (request.Subresource.Length > 0)
        {
            return AuthorizationResult.NoOpinion(verbs.Length == 1 ? "cannot get subresource" : "cannot read subresource");
        }

        if (request.Namespace.Length == 0)
        {
            return AuthorizationResult.NoOpinion("can only read namespaced object of this type");
        }

        return Related(node, request.Resource, request);
    }

    private AuthorizationResult Related(string node, string kind, AuthorizationAttributes request)
    {
        if (request.Name.Length == 0)
        {
            return AuthorizationResult.NoOpinion("No Object name found");
        }

        return graph.Refers(node, kind, request.Namespace, request.Name)
            || (kind == "secrets" && objects.NeedSecret(node, new ObjectKey(request.Namespace, request.Name))) ? AuthorizationResult.Allow()
            : Unrelated(node);
    }

    private AuthorizationResult ClaimStatus(string node, AuthorizationAttributes request) =>
        request.Verb is "update" or "patch" ? Related(node, request.Resource, request)
            : AuthorizationResult.NoOpinion("can only get/update/patch this type");

    private AuthorizationResult OfCluster(string node, AuthorizationAttributes request) =>
        request.Verb != "get" ? AuthorizationResult.NoOpinion("can only get individual resources of this type")
        : request.Subresource.Length > 0 ? AuthorizationResult.NoOpinion("cannot get subresource")
        : objects.IsOf(node, request.Resource, request.Name) ? AuthorizationResult.Allow() : Unrelated(node);

    private AuthorizationResult Slice(string node, AuthorizationAttributes request) => request.Verb switch
    {
        _ when request.Subresource.Length > 0 => AuthorizationResult.NoOpinion("cannot authorize ResourceSlice subresources"),

        // The node of a slice being created is not known here; NodeRestriction checks it.
        "create" => AuthorizationResult.Allow(),
        "get" or "update" or "patch" or "delete" => objects.IsOf(node, request.Resource, request.Name) ? AuthorizationResult.Allow()
            : Unrelated(node),
        "watch" or "list" or "deletecollection" => Selects(request, "spec.nodeName", node) ? AuthorizationResult.Allow()
            : AuthorizationResult.NoOpinion("can only list/watch/deletecollection resourceslices with nodeName field selector"),
        _ => AuthorizationResult.NoOpinion(
            "only the following verbs are allowed for a ResourceSlice: get, watch, list, create, update, patch, delete, deletecollection"),
    };

    private AuthorizationResult PodCertificateRequest(string node, AuthorizationAttributes request) => request.Verb switch
    {
        _ when request.Subresource.Length > 0 =>
            AuthorizationResult.NoOpinion("nodes may not access the status subresource of PodCertificateRequests"),

        // The node and pod of a request being created are not known here; NodeRestriction checks them.
        "create" => AuthorizationResult.Allow(),
        "get" => objects.IsOf(node, request.Resource, request.Name, request.Namespace) ? AuthorizationResult.Allow() : Unrelated(node),
        "list" or "watch" => Selects(request, "spec.nodeName", node) ? AuthorizationResult.Allow()
            : AuthorizationResult.NoOpinion("can only list/watch podcertificaterequests with nodeName field selector"),
        _ => AuthorizationResult.NoOpinion($"nodes may not {request.Verb} podcertificaterequests"),
    };

    private static AuthorizationResult CsiNode(string node, AuthorizationAttributes request) =>
        request.Verb is not ("get" or "create" or "update" or "patch" or "delete")
            ? AuthorizationResult.NoOpinion("can only get, create, update, patch, or delete a CSINode")
        : request.Subresource.Length > 0 ? AuthorizationResult.NoOpinion("cannot authorize CSINode subresources")
        : request.Verb != "create" && request.Name != node
        ? AuthorizationResult.NoOpinion("can only access CSINode with the same name as the requesting node")
        : AuthorizationResult.Allow();

    /// <summary>True if the request's field selector requires this value.</summary>
    private static bool Selects(AuthorizationAttributes request, string field, string value) =>
        FieldSelector.TryParse(request.FieldSelector, out FieldSelector selector, out _)
        && selector.Requirements.Contains(new FieldRequirement(field, value, Negated: false));

    private AuthorizationResult Token(string node, AuthorizationAttributes request)
    {
        if (request.Verb == "get" && request.Subresource.Length == 0)
        {
            return Related(node, "serviceaccounts", request);
        }

        if (request.Verb != "create" || request.Name.Length == 0)
        {
            return AuthorizationResult.NoOpinion("can only create tokens for individual service accounts");
        }

        return request.Subresource != "token"
            ? AuthorizationResult.NoOpinion("can only create token subresource of serviceaccount")
            : Related(node, "serviceaccounts", request);
    }

    private static AuthorizationResult Lease(string node, AuthorizationAttributes request)
    {
        if (request.Verb is not ("get" or "create" or "update" or "patch" or "delete"))
        {
            return AuthorizationResult.NoOpinion("can only get, create, update, patch, or delete a node lease");
        }

        if (request.Namespace != LeaseNamespace)
        {
            return AuthorizationResult.NoOpinion($"can only access leases in the {GoQuote.Of(LeaseNamespace)} system namespace");
        }

        // The name of an object being created is not known here; NodeRestriction checks it.
        return request.Verb != "create" && request.Name != node
            ? AuthorizationResult.NoOpinion("can only access node lease with the same name as the requesting node")
            : AuthorizationResult.Allow();
    }

    private AuthorizationResult Node(string node, AuthorizationAttributes request)
    {
        switch (request.Subresource)
        {
            case "":
                switch (request.Verb)
                {
                    case "create" or "update" or "patch":
                        return AuthorizationResult.Allow();
                    case "get" or "list" or "watch":
                        if (request.Name == node)
                        {
                            return AuthorizationResult.Allow();
                        }

                        return AuthorizationResult.NoOpinion(request.Name.Length == 0
                            ? $"node '{node}' cannot read all nodes, only its own Node object"
                            : $"node '{node}' cannot read '{request.Name}', only its own Node object");
                    default:
                        return ByRules(request);
                }

            case "status" when request.Verb is "update" or "patch":
                return AuthorizationResult.Allow();
            default:
                return ByRules(request);
        }
    }

    private AuthorizationResult Pod(string node, AuthorizationAttributes request)
    {
        if (request is { Subresource: "status", Verb: "update" or "patch" })
        {
            return AuthorizationResult.Allow();
        }

        if (request.Subresource == "eviction" && request.Verb == "create")
        {
            return AuthorizationResult.Allow();
        }

        if (request.Subresource.Length > 0)
        {
            return ByRules(request);
        }

        switch (request.Verb)
        {
            case "create" or "delete":
                return AuthorizationResult.Allow();
            case "get":
                return graph.RunsPod(node, new ObjectKey(request.Namespace, request.Name)) ? AuthorizationResult.Allow() : Unrelated(node);
            case "list" or "watch":
                if (Selects(request, "spec.nodeName", node))
                {
                    return AuthorizationResult.Allow();
                }

                return request.Name.Length > 0 && graph.RunsPod(node, new ObjectKey(request.Namespace, request.Name))
                    ? AuthorizationResult.Allow()
                    : AuthorizationResult.NoOpinion("can only list/watch pods with spec.nodeName field selector");
            default:
                return AuthorizationResult.NoOpinion();
        }
    }

    private static AuthorizationResult Unrelated(string node) =>
        AuthorizationResult.NoOpinion($"no relationship found between node '{node}' and this object");
}
