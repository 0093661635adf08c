"""RedisVL: filtered vector queries on hashes and documents must equal those of numpy. Then its other queries and its cache."""
import sys

import numpy as np
from redisvl.extensions.cache.llm import SemanticCache
from redisvl.index import SearchIndex
from redisvl.query import AggregateHybridQuery, CountQuery, FilterQuery, TextQuery, VectorQuery, VectorRangeQuery
from redisvl.query.filter import Num, Tag, Text
from redisvl.utils.vectorize import CustomVectorizer

url = sys.argv[1]
vectors = np.random.default_rng(1).normal(size=(500, 32)).astype(np.float32)
query = vectors[7] + 0.5
distances = 1 - vectors @ query / np.linalg.norm(vectors, axis=1) / np.linalg.norm(query)
colors = ["red", "sea-green", "light blue"]

for storage in ["hash", "json"]:
    vector = {"dims": 32, "algorithm": "hnsw", "distance_metric": "cosine", "datatype": "float32"}
    fields = [
        {"name": "color", "type": "tag"},
        {"name": "price", "type": "numeric"},
        {"name": "text", "type": "text"},
        {"name": "embedding", "type": "vector", "attrs": vector},
    ]
    schema = {"index": {"name": storage, "prefix": storage, "storage_type": storage}, "fields": fields}
    index = SearchIndex.from_dict(schema, redis_url=url)
    index.create(overwrite=True)
    index.load(
        {
            "color": colors[at % 3],
            "price": at,
            "text": "running shoes" if at % 2 else "a winter coat",
            "embedding": each.tobytes() if storage == "hash" else each.tolist(),
        }
        for at, each in enumerate(vectors)
    )
    index = SearchIndex.from_existing(storage, redis_url=url)
    filters = [
        (None, lambda at: True),
        (Tag("color") == "sea-green", lambda at: at % 3 == 1),
        ((Tag("color") != "light blue") & (Num("price") >= 300), lambda at: at % 3 != 2 and at >= 300),
        ((Text("text") % "shoe*") | (Num("price") < 10), lambda at: at % 2 == 1 or at < 10),
        (Text("text") == "winter coat", lambda at: at % 2 == 0),
    ]
    for expression, fits in filters:
        expected = [int(at) for at in np.argsort(distances) if fits(at)]
        common = {"return_fields": ["price"], "filter_expression": expression}
        found = index.query(VectorQuery(query.tolist(), "embedding", num_results=5, **common))
        assert [int(row["price"]) for row in found] == expected[:5], (expression, found)
        assert np.allclose([float(row["vector_distance"]) for row in found], distances[expected[:5]], atol=1e-5)
        near = index.query(VectorRangeQuery(query.tolist(), "embedding", distance_threshold=0.7, num_results=500, **common))
        assert [int(row["price"]) for row in near] == [at for at in expected if distances[at] <= 0.7]
        assert index.query(CountQuery(expression)) == len(expected)
    pages = index.paginate(FilterQuery(Num("price") < 95, return_fields=["price"]), page_size=20)
    assert sorted(int(row["price"]) for page in pages for row in page) == list(range(95))
    assert index.query(TextQuery("run", "text", stopwords=None, return_fields=["text"]))[0]["text"] == "running shoes"
    assert len(index.query(AggregateHybridQuery("coat", "text", query.tolist(), "embedding", stopwords=None))) == 10
    assert index.clear() == 500
    index.delete()
    print(f"{storage}: {len(filters)} filters give the results of numpy")


def letters(text, **_):
    return [float(text.lower().count(letter)) for letter in "abcdefghijklmnopqrstuvwxyz"]


cache = SemanticCache(name="answers", redis_url=url, distance_threshold=0.05, vectorizer=CustomVectorizer(letters), ttl=60)
cache.store("What is the capital of France?", "Paris")
print("cache:", [hit["response"] for hit in cache.check("what's the capital of France")], cache.check("Why do bugs buzz?"))
